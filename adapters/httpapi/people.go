package httpapi

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signin"
	"github.com/writ-pve/writ/projections"
)

// A PeopleList has the people of the current policy.
type PeopleList struct {
	People    []Person `json:"people" nullable:"false" doc:"Sorted by name."`
	UsesKnown bool     `json:"uses_known" doc:"If false, the ledger couldn't be read to its end in time, and last_used is omitted for all keys. The next call continues."`

	Incomplete []string `json:"incomplete,omitempty" nullable:"false" doc:"What this answer lacks, and why, in sentences. Omitted if it lacks nothing."`
}

// A Person is a person of the policy.
type Person struct {
	Name  string      `json:"name"`
	Roles []string    `json:"roles" nullable:"false"`
	Keys  []PersonKey `json:"keys" nullable:"false"`
}

// A PersonKey is one of a person's keys.
type PersonKey struct {
	Fingerprint string    `json:"fingerprint"`
	Format      string    `json:"format" enum:"ssh,raw,webauthn" doc:"webauthn means that the key is a passkey."`
	Comment     string    `json:"comment,omitempty" doc:"The key's comment in the policy."`
	State       string    `json:"state" enum:"valid,revoked,expired,later" doc:"Only a valid key can sign."`
	SignsIn     bool      `json:"signs_in" doc:"The key can sign in to the web page."`
	AddedAt     time.Time `json:"added_at,omitzero" doc:"When a policy first had the key. Omitted if the service has no web page."`
	LastUsed    time.Time `json:"last_used,omitzero" doc:"When the service last accepted a signature or a sign-in of the key. Omitted if it never has."`
}

// States of a PersonKey.
const (
	KeyValid   = "valid"
	KeyRevoked = "revoked"
	KeyExpired = "expired"
	KeyLater   = "later"
)

// lastUsesTimeout limits the search for the keys' last uses. After a start it reads the whole ledger.
const lastUsesTimeout = 8 * time.Second

type peopleOutput struct{ Body PeopleList }

type reloadInput struct {
	Body struct {
		PolicySHA256 string `json:"policy_sha256" pattern:"^[0-9a-f]{64}$" doc:"The SHA-256 of the policy file, in hex. The service loads no other version of the file, because people may be editing it."`
	}
}

func (a *API) registerPeople() {
	if a.cfg.Policy == nil || a.cfg.LastUses == nil {
		return
	}
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "list-people", Path: "/v1/people", Summary: "List people, their roles and their keys",
		Description: "Also returns when each key was last used.",
	}, PeopleList{}, "The people of the current policy.", nil, route.ScopeRead, route.ScopeSubmit), a.listPeople)
	if a.cfg.Passkeys.Reload == nil {
		return
	}
	huma.Register(a.API, a.Post(huma.Operation{
		OperationID: "reload-policy", Path: "/v1/policy/reload", Summary: "Put the policy file in force",
		Description: "writ people calls this after it has changed the file. It only works through the socket on the service's machine.",
	}, PolicySummary{}, map[int]string{200: "The policy that is now in force."}, map[int]string{
		403: "The caller isn't an administrator of the service's machine.",
		409: "The policy file has a different digest or can't be loaded, or this instance is not the leader: see detail.",
	}, route.ScopeSubmit), a.reloadPolicy)
}

func (a *API) listPeople(ctx context.Context, _ *struct{}) (*peopleOutput, error) {
	policy, err := a.cfg.Policy(ctx)
	if err != nil {
		return nil, a.Fault(ctx, "read the policy", err)
	}
	history := new(signin.Keys)
	if passkeys := a.cfg.Callers.Passkeys; passkeys != nil {
		if history, err = passkeys.Keys(ctx); err != nil {
			return nil, a.Fault(ctx, "read the keys", err)
		}
	}

	searching, cancel := context.WithTimeout(ctx, lastUsesTimeout)
	defer cancel()
	uses, err := a.cfg.LastUses(searching)
	behind, isBuilding := errors.AsType[*projections.BehindError](err)
	if err != nil && !isBuilding && searching.Err() == nil {
		a.Log.Warn("can't read when keys were last used", "err", err)
	}

	list, doc := PeopleList{People: []Person{}, UsesKnown: err == nil}, policy.Document()
	if isBuilding {
		list.Incomplete = []string{"The last uses are missing: " + behind.Error() + "."}
	}

	for _, name := range slices.Sorted(maps.Keys(doc.People)) {
		person := Person{Name: name, Roles: []string{}, Keys: []PersonKey{}}
		for _, role := range slices.Sorted(maps.Keys(doc.Roles)) {
			if slices.Contains(doc.Roles[role].Holders, name) {
				person.Roles = append(person.Roles, role)
			}
		}

		for _, k := range doc.People[name].Keys {
			shown, _ := viewKey(k, a.Now()) // the policy has compiled
			recorded, _ := history.Find(shown.Fingerprint)
			person.Keys = append(person.Keys, PersonKey{
				Fingerprint: shown.Fingerprint, Format: k.Format, Comment: commentOf(k, name), State: stateOf(k, a.Now()),
				SignsIn: a.Callers.MaySignIn(recorded), AddedAt: recorded.Since, LastUsed: uses[shown.Fingerprint],
			})
		}
		list.People = append(list.People, person)
	}
	return &peopleOutput{Body: list}, nil
}

func stateOf(k gate.Key, now time.Time) string {
	passed := func(at string) bool {
		t, err := time.Parse(time.RFC3339, at)
		return err == nil && !now.Before(t)
	}
	switch {
	case k.IsRevoked(now):
		return KeyRevoked
	case passed(k.NotAfter):
		return KeyExpired
	case k.NotBefore != "" && !passed(k.NotBefore):
		return KeyLater
	}
	return KeyValid
}

// commentOf returns the words of a key's comments that distinguish it from the person's other keys.
func commentOf(k gate.Key, person string) string {
	words := strings.Fields(k.Key + " " + k.Comment)[2:]
	return strings.Join(slices.DeleteFunc(words, func(w string) bool { return w == person || strings.HasPrefix(w, idMark) }), " ")
}

func (a *API) reloadPolicy(ctx context.Context, in *reloadInput) (*policyOutput, error) {
	// Only administrators decide when a file takes effect: it may hold a change that isn't meant to apply yet.
	if route.CallerFrom(ctx).By != route.BySocket {
		return nil, route.NewProblem(
			http.StatusForbidden, route.ScopeMissing,
			"only an administrator of the service's machine can reload the policy",
		)
	}
	var file op.Digest
	if err := file.UnmarshalText([]byte(in.Body.PolicySHA256)); err != nil {
		return nil, route.InvalidField("body.policy_sha256", err)
	}
	policy, err := a.cfg.Passkeys.Reload(ctx, file)
	if err != nil {
		return nil, route.NewProblem(http.StatusConflict, route.Conflict, "can't load the policy file: "+err.Error())
	}
	return &policyOutput{Body: summaryOf(policy, a.Now())}, nil
}
