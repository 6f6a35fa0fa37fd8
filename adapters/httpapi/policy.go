package httpapi

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/signin"
)

// A PolicySummary lists the roles and keys of the current policy.
type PolicySummary struct {
	Serial uint64       `json:"serial" doc:"The policy's serial number in the ledger."`
	Roles  []PolicyRole `json:"roles" nullable:"false"`
	Keys   []PolicyKey  `json:"keys" nullable:"false" doc:"The enrolled keys."`
	SHA256 op.Digest    `json:"sha256,omitzero" doc:"Changes with every change of the policy, except for comments and layout."`

	EndedTokens []string `json:"ended_tokens,omitempty" nullable:"false" doc:"The tokens that this instance rejects because their people were removed. Only callers at the socket get this."`
}

// A PolicyRole is a group of people who may approve or settle ops.
type PolicyRole struct {
	Name            string   `json:"name"`
	Holders         []string `json:"holders" nullable:"false"`
	Quorum          int      `json:"quorum" doc:"How many holders must sign."`
	OffWeb          int      `json:"off_web,omitzero" doc:"How many of them must sign with a key that is not a passkey."`
	PIN             bool     `json:"pin,omitzero" doc:"A signature counts only if a PIN or biometrics verified the signer."`
	Touch           bool     `json:"touch,omitzero" doc:"A signature counts only if the key was touched."`
	RequesterCounts bool     `json:"requester_counts,omitzero" doc:"The requester's own signature counts."`
	Resolves        bool     `json:"resolves,omitzero" doc:"The role may settle operations with an unknown outcome."`
	Unfreezes       *bool    `json:"unfreezes,omitzero" nullable:"false" doc:"The role may end a freeze."`
	DestroysAtOnce  bool     `json:"destroys_at_once,omitzero" doc:"A rule of the role destroys guests without the recycle bin."`
	MaxLifetime     string   `json:"max_lifetime" example:"24h" doc:"How long its documents may be valid."`
}

// A PolicyKey is an enrolled key.
type PolicyKey struct {
	Person      string    `json:"person"`
	Fingerprint string    `json:"fingerprint" example:"SHA256:rYc8Cz1TZ4wMZnMZLT0mWjUq2t3w5u0pDd9yTg1O1jA"`
	Format      string    `json:"format" enum:"ssh,raw,webauthn" doc:"The signature format. webauthn means that the key is a passkey."`
	Key         string    `json:"key" doc:"The public key, as type and base64."`
	Counts      bool      `json:"counts" doc:"The key is valid now: its validity has begun, and it is neither revoked nor expired."`
	EndsAt      time.Time `json:"ends_at,omitzero" doc:"When the key expires or is revoked. Omitted if it has no end."`
	Origins     []string  `json:"origins,omitempty" nullable:"false" doc:"Passkeys only: the origins for which the key is valid."`
	Credential  string    `json:"credential,omitempty" doc:"Passkeys only: the credential id in base64url, taken from credential: in the key's comment. Omitted if the comment has none."`
}

// idMark precedes a passkey's credential id in the key's comment.
const idMark = "credential:"

type policyOutput struct{ Body PolicySummary }

func (a *API) registerPolicy() {
	if a.cfg.Policy == nil {
		return
	}
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "policy", Path: "/v1/policy", Summary: "Show the policy's roles and keys",
		Description: "Returns the roles of the current policy, their holders and their keys.",
	}, PolicySummary{}, "The roles and keys of the current policy.", nil, route.ScopeRead, route.ScopeSubmit),
		func(ctx context.Context, _ *struct{}) (*policyOutput, error) {
			p, err := a.cfg.Policy(ctx)
			if err != nil {
				return nil, a.Fault(ctx, "read the policy", err)
			}
			summary := summaryOf(p, a.Now())
			if route.CallerFrom(ctx).By == route.BySocket {
				summary.EndedTokens = a.Callers.EndedTokens()
			}
			return &policyOutput{Body: summary}, nil
		})
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "policy-document", Path: "/v1/policy/document", Summary: "Show the whole policy in force",
		Description: "Commands that change the policy compare their result with this. The policy file may differ from it.",
	}, WholePolicy{}, "The policy in force.", nil, route.ScopeRead), a.wholePolicy)
}

// A WholePolicy is the policy in force, as it is recorded.
type WholePolicy struct {
	Serial uint64         `json:"serial" doc:"The policy's serial number in the ledger."`
	Policy map[string]any `json:"policy" doc:"The policy, with the keys of a policy file."`
}

type wholePolicyOutput struct{ Body WholePolicy }

func (a *API) wholePolicy(ctx context.Context, _ *struct{}) (*wholePolicyOutput, error) {
	p, err := a.cfg.Policy(ctx)
	if err != nil {
		return nil, a.Fault(ctx, "read the policy", err)
	}
	whole := WholePolicy{Serial: p.Serial()}
	recorded, err := op.Marshal(p.Document())
	if err == nil {
		err = op.Unmarshal(recorded, &whole.Policy)
	}
	if err != nil {
		return nil, a.Fault(ctx, "encode the policy", err)
	}
	return &wholePolicyOutput{Body: whole}, nil
}

func summaryOf(p *gate.Policy, now time.Time) PolicySummary {
	doc := p.Document()
	digest, _ := doc.Digest() // can't fail: the policy was encoded when it was recorded
	s := PolicySummary{Serial: p.Serial(), Roles: []PolicyRole{}, Keys: []PolicyKey{}, SHA256: digest}
	for _, name := range slices.Sorted(maps.Keys(doc.Roles)) {
		r := doc.Roles[name]
		s.Roles = append(s.Roles, PolicyRole{
			Name: name, Holders: r.Holders, Quorum: r.Quorum, OffWeb: r.OffWeb, PIN: r.FIDO.PIN, Touch: r.FIDO.Touch,
			RequesterCounts: r.RequesterCounts, Resolves: r.Resolve, Unfreezes: &r.Unfreeze, MaxLifetime: r.MaxLifetime,
			DestroysAtOnce: slices.ContainsFunc(r.Allow, func(rule gate.Rule) bool {
				return slices.Contains(rule.Classes, op.GuestDestroy) && rule.Undo == ""
			}),
		})
	}
	for _, person := range slices.Sorted(maps.Keys(doc.People)) {
		for _, k := range doc.People[person].Keys {
			if key, ok := viewKey(k, now); ok {
				key.Person = person
				s.Keys = append(s.Keys, key)
			}
		}
	}
	return s
}

func viewKey(k gate.Key, now time.Time) (PolicyKey, bool) {
	format, err := signedop.ParseFormat(k.Format)
	if err != nil {
		return PolicyKey{}, false // unreachable: the policy has compiled
	}
	key, err := signedop.ParseKey(k.Key, format)
	if err != nil {
		return PolicyKey{}, false // as above
	}
	words := strings.Fields(k.Key)
	v := PolicyKey{Fingerprint: key.Fingerprint, Format: k.Format, Key: strings.Join(words[:2], " "), Origins: key.Origins}
	if len(k.Origins) > 0 {
		v.Origins = k.Origins
	}
	v.Credential, v.Counts = signin.CredentialOf(k), stateOf(k, now) == KeyValid
	v.EndsAt = k.EndsAt()
	return v, true
}
