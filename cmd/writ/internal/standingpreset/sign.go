package standingpreset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// A Signing is a standing order that is ready for the user's signature.
type Signing struct {
	Order signedop.StandingOrder
	// Unlocked is the user's key, if the caller holds it already. Put then asks for no passphrase.
	Unlocked signedop.Signer

	service *apiclient.Client
	key     writfile.KeyFlags // names no key if the user can't sign here
	enough  bool              // that signature is the only one that the role needs
}

// Prepare completes an order that is valid from now on, and finds the user's key. It changes nothing.
func Prepare(
	ctx context.Context, service *apiclient.Client, s signedop.StandingOrder, key writfile.KeyFlags, now time.Time, lifetime time.Duration,
) (*Signing, error) {
	session, err := service.Session(ctx)
	if err != nil {
		return nil, err
	}
	policy, err := service.Policy(ctx)
	if err != nil {
		return nil, err
	}

	i := slices.IndexFunc(policy.Roles, func(r httpapi.PolicyRole) bool { return r.Name == s.Role })
	if i < 0 {
		return nil, fmt.Errorf("the policy in force has no role %s", s.Role)
	}
	role := policy.Roles[i]

	holderOf := func(fingerprint string) string {
		for _, k := range policy.Keys {
			if k.Fingerprint == fingerprint && slices.Contains(role.Holders, k.Person) {
				return k.Person
			}
		}
		return ""
	}
	key.Find(func(fingerprint string) bool { return holderOf(fingerprint) != "" })
	signer := holderOf(key.KeyFingerprint())
	if key.Given() && signer == "" {
		return nil, console.Usagef("--key: that is no readable private key of a holder of role %s (%s)",
			role.Name, strings.Join(role.Holders, ", "))
	}

	from := now.UTC().Truncate(time.Second)
	s = s.Renewal(writfile.NewNonce(), from, from.Add(lifetime))
	s.Audience, s.RequestedBy = session.Audience, cmp.Or(session.Person, signer)
	if s.RequestedBy == "" && len(role.Holders) == 1 {
		s.RequestedBy = role.Holders[0]
	}
	if s.RequestedBy == "" {
		return nil, console.Usagef("writ can't tell who you are: add --key with your private key, or --as with your name")
	}

	// The requester signs even if that doesn't count, so that the person who cosigns the file can add it.
	counts := role.RequesterCounts || !strings.EqualFold(signer, s.RequestedBy)
	return &Signing{Order: s, service: service, key: key, enough: key.Given() && counts && role.Quorum == 1}, s.Check()
}

// A Result is an order that is in force, or the file of one that lacks signatures.
type Result struct {
	InForce *requests.StandingOrder `json:"standing_order,omitempty"`
	File    string                  `json:"standing_order_file,omitempty"`
}

// Put signs the order, and puts it in force. If that takes a key that isn't here, it writes the order into the working folder.
func (s *Signing) Put(ctx context.Context, c *console.Console) (Result, error) {
	var signers []signedop.Signer
	if s.Unlocked != nil {
		signers = append(signers, s.Unlocked)
	} else if s.key.Given() {
		signer, done, err := s.key.Open(ctx, c)
		if err != nil {
			return Result{}, KeyError{err}
		}
		defer done()
		signers = append(signers, signer)
	}

	raw, err := signedop.SealStandingOrder(s.Order, signers...)
	if err != nil {
		return Result{}, err
	}
	if !s.enough {
		return s.write(raw)
	}

	added, failed := apiclient.Post[requests.StandingOrder](ctx, s.service, "/v1/standing", map[string][]byte{"envelope": raw}, "")
	switch {
	case added != nil:
		return Result{InForce: added}, nil
	case failed.Problem != nil:
		return Result{}, fmt.Errorf("the service refuses the standing order: %w", failed.Problem)
	}
	// Another order with the same terms replaces this one, so a repeat doubles nothing.
	return Result{}, errors.New(failed.Error + ". It is safe to run this command again")
}

// A KeyError means that the user's key could not be opened.
type KeyError struct{ error }

func (e KeyError) Unwrap() error { return e.error }

// WriteUnsigned writes the order into the working folder, for signing elsewhere.
func (s *Signing) WriteUnsigned() (Result, error) {
	raw, err := signedop.SealStandingOrder(s.Order)
	if err != nil {
		return Result{}, err
	}
	return s.write(raw)
}

func (s *Signing) write(raw []byte) (Result, error) {
	name := writfile.StandingFileName(s.Order)
	if err := writfile.WriteFile(name, "", raw); err != nil {
		return Result{}, err
	}
	return Result{File: name}, nil
}

// Text says what is in force, or how to sign the file.
func (r Result) Text(w io.Writer) {
	if s := r.InForce; s != nil {
		fmt.Fprintf(console.SafeWriter{W: w}, "Standing order %s for %s is in force until %s.\n",
			op.Nonce(s.Nonce).Short(), s.Client, console.Time(s.ExpiresAt))
	}
	if r.File != "" {
		fmt.Fprintf(w, "The standing order isn't in force yet. It needs the SSH key of a person who may approve it:\n\n"+
			"  writ cosign %s --key KEY\n  writ standing add %[1]s\n", files.ShellWord(r.File))
	}
}
