package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/refusal"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
)

// A resolutionDraft is what recovery settle is about to sign.
type resolutionDraft struct {
	document signedop.Resolution // as the envelope has it
	envelope []byte
	// needsNoSignature is set if the caller has signed before, or enough others have.
	needsNoSignature bool
}

// draftResolution returns the stored resolution with an answer, or else a new one.
func (a *app) draftResolution(ctx context.Context, c *apiclient.Client, f settleFlags, it ops.RecoveryItem, answer op.Effect) (resolutionDraft, error) {
	policy, err := c.Policy(ctx)
	if err != nil {
		return resolutionDraft{}, err
	}
	person, err := a.signerIn(ctx, policy, f)
	if err != nil {
		return resolutionDraft{}, err
	}
	roles, err := settlingRoles(policy, person, f.role)
	if err != nil {
		return resolutionDraft{}, err
	}

	if stored, found := storedDraft(it, answer, person, f.role); found {
		if f.reason != "" && signedop.TidyReason(f.reason) != stored.document.Reason {
			a.Say("This answer is signed already, so its reason stays, and --reason is not used.")
		}
		return stored, nil
	}

	doc, err := a.newResolution(ctx, c, it, answer, roles[0])
	if err != nil {
		return resolutionDraft{}, err
	}
	if doc.Reason, err = a.askReason(ctx, f.reason); err != nil {
		return resolutionDraft{}, err
	}
	if doc.RequestedBy, err = a.askRequester(ctx, f.requestedBy, person, roles[0]); err != nil {
		return resolutionDraft{}, err
	}

	envelope, err := signedop.SealResolution(doc)
	return resolutionDraft{document: doc, envelope: envelope}, err
}

// signerIn returns the person whose key signs.
func (a *app) signerIn(ctx context.Context, policy httpapi.PolicySummary, f settleFlags) (string, error) {
	if !f.key.Given() {
		return "", console.Usagef("with which key? Give --key FILE, or --agent-key FINGERPRINT. writ login stores a key")
	}

	fingerprint := f.key.KeyFingerprint()
	if fingerprint == "" { // opening the key names the cause
		signer, done, err := f.key.Open(ctx, a.Console)
		if err != nil {
			return "", err
		}
		defer done()
		fingerprint = signer.Key().Fingerprint
	}

	for _, k := range policy.Keys {
		if k.Fingerprint == fingerprint && k.Counts {
			return k.Person, nil
		}
	}
	return "", &refusal.RefusedError{Reason: string(gate.UnknownKey), Why: "the policy has no valid key " + fingerprint}
}

// settlingRoles returns the roles in which a person may settle ops, the smallest quorum first. Wanted may name one.
func settlingRoles(policy httpapi.PolicySummary, person, wanted string) (roles []httpapi.PolicyRole, _ error) {
	for _, role := range policy.Roles {
		if role.Resolves && slices.Contains(role.Holders, person) && (wanted == "" || wanted == role.Name) {
			roles = append(roles, role)
		}
	}

	if len(roles) == 0 {
		what := strings.TrimSpace("role " + wanted)
		why := fmt.Sprintf("%s holds no %s that settles operations. Who may settle: %s", person, what, settlersText(policy))
		return nil, &refusal.RefusedError{Reason: string(gate.RoleNotPermitted), Why: why}
	}

	slices.SortStableFunc(roles, func(a, b httpapi.PolicyRole) int { return cmp.Compare(a.Quorum, b.Quorum) })
	return roles, nil
}

// storedDraft finds the stored resolution with an answer that a person has signed, or can help with. Role may limit the search.
func storedDraft(it ops.RecoveryItem, answer op.Effect, person, role string) (resolutionDraft, bool) {
	for _, r := range it.Resolutions {
		doc, readable := documentOf(r)
		// The signer has read the advice about this op, so the service must not slip in a resolution of another.
		fits := readable && string(doc.Nonce) == it.Nonce && doc.Attempt == it.Attempt && doc.Effect == answer
		if !fits || (role != "" && role != doc.Role) {
			continue
		}

		helps := r.Missing != "" && slices.Contains(r.MaySign, person)
		if helps || r.Missing == "" || slices.Contains(r.SignedBy, person) {
			return resolutionDraft{document: doc, envelope: r.Envelope, needsNoSignature: !helps}, true
		}
	}
	return resolutionDraft{}, false
}

func documentOf(r ops.Resolution) (doc signedop.Resolution, readable bool) {
	u, err := signedop.ParseResolution(r.Envelope)
	if err != nil {
		return doc, false
	}
	return u.UnverifiedResolution(), true
}

// newResolution returns a resolution of an op as it is now, without reason and requester.
func (a *app) newResolution(
	ctx context.Context, c *apiclient.Client, it ops.RecoveryItem, answer op.Effect, role httpapi.PolicyRole,
) (signedop.Resolution, error) {
	if err := checkSettleable(it); err != nil {
		return signedop.Resolution{}, err
	}
	session, err := c.Session(ctx)
	if err != nil {
		return signedop.Resolution{}, err
	}

	lifetime := time.Hour
	if most, err := text.ParseDuration(role.MaxLifetime); err == nil {
		lifetime = min(lifetime, most)
	}
	verdict := signedop.VerdictFailed
	if answer == op.EffectDone {
		verdict = signedop.VerdictSucceeded
	}

	now := a.Now().UTC().Truncate(time.Second)
	return signedop.Resolution{
		Version: signedop.ResolutionVersion, Nonce: op.Nonce(it.Nonce), Audience: session.Audience,
		Attempt: it.Attempt, Revision: *it.Revision, Verdict: verdict, Effect: answer,
		Role: role.Name, NotBefore: now, ExpiresAt: now.Add(lifetime),
	}, nil
}

func (a *app) askReason(ctx context.Context, given string) (string, error) {
	return a.Answer(ctx, "reason", given, "What you have seen, in one line for the record", "", func(typed string) (string, error) {
		reason := signedop.TidyReason(typed)
		if reason == "" {
			return "", errors.New("a reason is required: people and auditors will read it")
		}
		return reason, nil
	})
}

// askRequester returns the signer, unless the role wouldn't count their signature then.
func (a *app) askRequester(ctx context.Context, given, signer string, role httpapi.PolicyRole) (string, error) {
	if role.RequesterCounts {
		return cmp.Or(given, signer), nil
	}

	return a.Answer(ctx, "requested-by", given, "The person who asked you to settle it", "", func(typed string) (string, error) {
		if typed == "" || strings.EqualFold(typed, signer) {
			return "", fmt.Errorf("name a person other than %s: the role %s doesn't count the requester's own signature", signer, role.Name)
		}
		return typed, nil
	})
}
