package service

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
)

// This file finds what locks people and programs out: the policy, passkeys, certificates and tokens.

const reloadRemedy = "reload the service: sudo systemctl reload writ"

func (s *Service) policyAttention(ctx context.Context) ([]attention.Entry, error) {
	policy, err := s.policyInForce(ctx)
	switch lacksPolicy := errors.Is(err, engine.ErrNoPolicy) || errors.Is(err, engine.ErrStalePolicy); {
	case lacksPolicy && !s.engine.Leadership().Leads:
		return nil, nil // it loads the policy when it takes over
	case lacksPolicy:
		return []attention.Entry{{
			Kind: attention.NotReady, Subject: "policy", Notify: attention.IfLasting,
			Text: "The service isn't ready: no policy is in force", Remedy: "Check the policy file, and " + reloadRemedy,
		}}, nil
	case err != nil:
		return nil, err
	}
	serve := s.opts.Config.Serve
	all := s.policyFileEntries(policy)
	return append(all, approverEntries(policy, serve.LinkedPage(), serve.AllowOrigins, clock.System{}.Now())...), nil
}

// policyFileEntries rereads the file, because the next start uses it even if it was never reloaded.
func (s *Service) policyFileEntries(inForce *gate.Policy) []attention.Entry {
	path := s.opts.Config.Policy.Path
	file, err := config.ReadPolicy(path)
	if err == nil {
		_, err = file.Compile(1)
	}
	if err == nil {
		err = s.checkUndoIsSafe(file.Document)
	}
	if err != nil {
		problem, _, _ := strings.Cut(strings.TrimSpace(err.Error()), "\n")
		return []attention.Entry{{
			Kind: attention.Policy, Subject: fmt.Sprintf("%d %.16s", inForce.Serial(), op.DigestOf([]byte(problem))),
			Text:   "The policy file is rejected, so the earlier policy stays in force: " + problem,
			Remedy: fmt.Sprintf("Correct it until writ policy check %s passes, and %s", path, reloadRemedy),
		}}
	}
	// Both can be encoded: they have compiled.
	written, _ := file.Document.Digest()
	if enforced, _ := inForce.Document().Digest(); written == enforced {
		return nil
	}
	if !s.engine.Leadership().Leads {
		return []attention.Entry{{
			Kind: attention.Policy, Subject: "standby", Notify: attention.Elsewhere,
			Text:   "This standby's policy file differs from the policy in force, and replaces it at a takeover",
			Remedy: "Copy the leader's policy file to " + path,
		}}
	}
	return []attention.Entry{{
		Kind: attention.Policy, Subject: "changed", Notify: attention.IfLasting,
		Text: "The policy file has changes that are not in force", Remedy: "Review " + path + ", and " + reloadRemedy,
	}}
}

// approverEntries lists the people whose passkeys don't work on the page, and the roles that can't be met without those keys.
// It also lists a policy that lets no one approve.
func approverEntries(policy *gate.Policy, page string, otherPages []string, now time.Time) (all []attention.Entry) {
	doc := policy.Document()
	if !slices.ContainsFunc(slices.Collect(maps.Values(doc.Roles)), func(r gate.Role) bool { return len(r.Allow) > 0 }) {
		all = append(all, attention.Entry{
			Kind: attention.Approvers, Subject: "no role", Notify: attention.IfLasting, // a new installation begins like this
			Text:   "No one can approve: the policy has no role that allows anything",
			Remedy: "Add people and a role to the policy file, and " + reloadRemedy,
		})
	}
	usable := make(map[string]gate.Person, len(doc.People))
	for _, name := range slices.Sorted(maps.Keys(doc.People)) {
		keys := slices.Clone(doc.People[name].Keys)
		madeFor, works := "", false
		for i, k := range keys {
			origins := passkeyOrigins(k)
			switch {
			case page == "" || len(origins) == 0 || config.WhyKeyDoesNotCount(now, k) != "":
			case slices.ContainsFunc(origins, func(o string) bool { return o == page || slices.Contains(otherPages, o) }):
				works = true
			default:
				madeFor = origins[0]
				keys[i].RevokedAt = now.UTC().Format(time.RFC3339) // in this copy only, so that it doesn't count below
			}
		}
		usable[name] = gate.Person{Keys: keys}
		if madeFor != "" && !works {
			all = append(all, attention.Entry{
				Kind: attention.Approvers, Subject: name + " " + page,
				Text:   fmt.Sprintf("The passkey of %s only works at %s, but the page is now at %s", name, madeFor, page),
				Remedy: "Change serve.url back, or make a new passkey: sudo writ invite " + name,
			})
		}
	}
	doc.People = usable
	if onThisPage, err := gate.Compile(doc, policy.Serial()); err == nil {
		policy = onThisPage
	}
	for _, shortage := range policy.Shortages(now) {
		all = append(all, attention.Entry{
			Kind: attention.Approvers, Subject: fmt.Sprint(policy.Serial(), " ", shortage),
			Text: "Too few people can approve: " + shortage, Remedy: "Give its holders new keys: sudo writ invite NAME",
		})
	}
	return all
}

// passkeyOrigins returns the pages on which a passkey signs, and nothing for other keys.
func passkeyOrigins(k gate.Key) []string {
	key, _ := config.ParseKey(k) // the policy has compiled
	return key.Origins
}

func (s *Service) certificateAttention(context.Context) (all []attention.Entry, err error) {
	c, now := s.opts.Config, clock.System{}.Now()
	seen := map[string]bool{"": true}
	for _, pair := range []config.TLS{c.TLS, c.Serve.ProxmoxTLS, c.Serve.EventsTLS} {
		if seen[pair.CertFile] {
			continue
		}
		seen[pair.CertFile] = true
		cert, unreadable := files.ReadKeyPair(pair.CertFile, pair.KeyFile)
		if unreadable != nil {
			err = unreadable
		} else if attention.ExpiresSoon(cert.Leaf.NotBefore, cert.Leaf.NotAfter, now) {
			all = append(all, expiryEntry(attention.Certificate, "The service's certificate "+pair.CertFile, cert.Leaf.NotAfter, now,
				"Renew it, and find out why automatic renewal failed. The service loads the new files automatically"))
		}
	}
	return all, err
}

// A token that is valid for less than a week is meant to expire. An expired one is listed for a week.
const week = 7 * 24 * time.Hour

func (s *Service) tokenAttention(context.Context) ([]attention.Entry, error) {
	path := s.opts.Config.TokensFile
	if path == "" {
		return nil, nil
	}
	file, err := config.ReadTokens(path)
	if err != nil {
		return nil, errors.New(console.OneLine(err.Error()))
	}
	return tokenEntries(file.Tokens, clock.System{}.Now()), nil
}

func tokenEntries(tokens []config.TokenEntry, now time.Time) (all []attention.Entry) {
	for _, t := range tokens {
		longLived := t.Expires.Sub(t.Created) >= week
		if longLived && now.Sub(t.Expires) < week && attention.ExpiresSoon(t.Created, t.Expires, now) {
			all = append(all, expiryEntry(attention.Token, "The token of "+t.Name, t.Expires, now,
				fmt.Sprintf("Run sudo writ token revoke %s. If it is still needed, make a new one with writ token create", t.Name)))
		}
	}
	return all
}

// expiryEntry says that something expires. It is a new entry once that has happened.
func expiryEntry(kind attention.Kind, what string, expires, now time.Time, remedy string) attention.Entry {
	verb := "expires"
	if !now.Before(expires) {
		verb = "expired"
	}
	text := fmt.Sprintf("%s %s on %s", what, verb, notice.Time(expires))
	return attention.Entry{Kind: kind, Subject: text, Text: text, Remedy: remedy}
}
