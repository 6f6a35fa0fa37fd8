package requests

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"math/big"
	"net"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// This file shows new passkeys to the people who maintain the policy. The service never adds a key itself: it
// keeps a new one for a day, under a random number that its owner reads aloud.

// Limits on pending passkeys. perPerson also stops callers from adding passkeys until one gets a number that the person has
// already read aloud.
const (
	keptFor   = 24 * time.Hour
	perPerson = 10
	inAll     = 200
)

// PasskeyConfig reloads the policy.
type PasskeyConfig struct {
	// Reload reads the policy file again if its bytes have this digest, and returns the policy in force.
	Reload func(ctx context.Context, file op.Digest) (*gate.Policy, error)
}

// A NewPasskey is a passkey that isn't in the policy yet.
type NewPasskey struct {
	Person    string    `json:"person" doc:"The passkey's owner, by their name in the policy."`
	Number    string    `json:"number" example:"4719-0362" doc:"A random number. The owner reads it to the administrator who adds the passkey to the policy."`
	Key       string    `json:"key" doc:"The public key as one line. Its comment holds the person and the credential id."`
	Origin    string    `json:"origin" example:"https://writ.example.org" doc:"The origin for which the passkey is valid."`
	Signature []byte    `json:"signature" doc:"An SSHSIG over a test message, in base64. OpenSSH accepts it."`
	ExpiresAt time.Time `json:"expires_at" doc:"When the number expires."`
}

// A WaitingPasskey is a NewPasskey without the data that is needed to confirm it.
type WaitingPasskey struct {
	Origin    string    `json:"origin" example:"https://writ.example.org" doc:"The origin for which the passkey is valid."`
	ExpiresAt time.Time `json:"expires_at" doc:"When the passkey's number expires."`
}

// A WaitingPasskeyList has one person's new passkeys, oldest first.
type WaitingPasskeyList struct {
	Passkeys []WaitingPasskey `json:"passkeys" nullable:"false"`
}

type personInput struct {
	Person string `path:"person" maxLength:"64"`
}

type listOutput struct{ Body WaitingPasskeyList }

type newInput struct {
	Body struct {
		Person     string `json:"person,omitempty" maxLength:"64" doc:"The passkey's owner. Only needed if the service doesn't authenticate callers."`
		Key        string `json:"key" minLength:"1" maxLength:"2048" doc:"The public key, as type and base64."`
		Credential string `json:"credential" minLength:"1" maxLength:"1400" doc:"The credential id, in base64url."`
		Origin     string `json:"origin" minLength:"1" maxLength:"512" doc:"The origin for which the passkey is valid."`
		Signature  []byte `json:"signature" doc:"The passkey's SSHSIG over the test message, in the namespace writ-passkey@v1."`
	}
}

type numberInput struct {
	Person string `path:"person" maxLength:"64"`
	Number string `path:"number" maxLength:"16" example:"4719-0362"`
}

type confirmInput struct {
	Person string `path:"person" maxLength:"64"`
	Number string `path:"number" maxLength:"16" example:"4719-0362"`
	Body   struct {
		PolicySHA256 string `json:"policy_sha256" pattern:"^[0-9a-f]{64}$" doc:"The SHA-256 of the policy file that has the passkey, in hex. The service loads no other version of the file, because people may be editing it."`
	}
}

type output struct{ Body NewPasskey }

type passkeyAPI struct {
	*route.Routes

	cfg PasskeyConfig
	mu  sync.Mutex // guards kept
	// kept is sorted oldest first. After a restart, the page sends its passkey again and gets a new number.
	kept []NewPasskey
}

// RegisterPasskeys adds the routes for passkeys.
func RegisterPasskeys(routes *route.Routes, cfg PasskeyConfig) {
	a := &passkeyAPI{Routes: routes, cfg: cfg}
	unknown := map[int]string{
		403: "The caller lacks the scope, or a foreign web page sent the request.",
		404: "This person has no new passkey with this number, or the number has expired.",
	}

	huma.Register(a.API, a.Post(huma.Operation{
		OperationID: "add-passkey", Path: "/v1/passkeys", Summary: "Show a new passkey to the people who maintain the policy",
		Description: "The response has a number, which the owner reads to an administrator. " +
			"writ passkey confirm PERSON NUMBER then adds the passkey to the policy. " +
			"Until then, its signatures don't count.",
	}, NewPasskey{}, map[int]string{200: "The passkey, with its number."}, map[int]string{
		422: "OpenSSH would reject the passkey's signatures (see detail), or the request is invalid.",
		429: "The caller exceeded its rate limit, or this person has too many unconfirmed passkeys.",
	}, route.ScopeSubmit), a.add)

	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "list-passkeys", Path: "/v1/passkeys/{person}", Summary: "List a person's new passkeys",
		Description: "The list omits the numbers, because only the owner may disclose them.",
	}, WaitingPasskeyList{}, "The unconfirmed passkeys.", nil, route.ScopeSubmit), a.list)

	get := a.Get(huma.Operation{
		OperationID: "get-passkey", Path: "/v1/passkeys/{person}/{number}", Summary: "Show a new passkey by its number",
		Description: "For administrators who add the passkey to the policy. On the service's machine they need no token.",
	}, NewPasskey{}, "The passkey.", unknown, route.ScopeSubmit)
	confirm := a.Post(huma.Operation{
		OperationID: "confirm-passkey", Path: "/v1/passkeys/{person}/{number}/confirm", Summary: "Load a policy that has a new passkey",
		Description: "Reloads the policy file. An administrator must have added the passkey to it. " +
			"On the service's machine this needs no token.",
	}, NewPasskey{}, map[int]string{200: "The passkey counts from now on."}, map[int]string{
		403: unknown[403], 404: unknown[404],
		409: "The policy file lacks the passkey, has a different digest, or can't be loaded: see detail.",
	}, route.ScopeSubmit)

	for _, o := range []*huma.Operation{&get, &confirm} {
		o.Middlewares[0] = a.unlessLocal(o.Middlewares[0])
	}
	huma.Register(a.API, get, a.get)
	huma.Register(a.API, confirm, a.confirm)
}

// unlessLocal lets programs on the service's machine call without a token, because administrators often have none.
// They still need a number, and the digest of the policy file.
func (a *passkeyAPI) unlessLocal(authenticate func(huma.Context, func(huma.Context))) func(huma.Context, func(huma.Context)) {
	return func(ctx huma.Context, next func(huma.Context)) {
		r, w := humago.Unwrap(ctx)
		if !fromThisMachine(r) {
			authenticate(ctx, next)
			return
		}
		if p := a.Callers.CheckPage(r); p != nil {
			route.SendProblem(w, p, a.Log)
			return
		}
		next(ctx)
	}
}

// fromThisMachine reports whether a request comes from a loopback address, or from the address that it was sent to. Requests
// with a proxy's header don't count, because a local proxy also forwards remote requests.
func fromThisMachine(r *http.Request) bool {
	for _, header := range []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Real-Ip", "Via"} {
		if r.Header.Get(header) != "" {
			return false
		}
	}
	from, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		return false
	}
	addr := from.Addr().Unmap()
	at, ok := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	isOwnAddress := ok && at.AddrPort().Addr().Unmap() == addr
	return addr.IsLoopback() || isOwnAddress
}

var credentialForm = regexp.MustCompile(`^[A-Za-z0-9_-]+$`)

func (a *passkeyAPI) add(ctx context.Context, in *newInput) (*output, error) {
	caller := route.CallerFrom(ctx)
	person := cmp.Or(caller.Owner, caller.Name)
	if caller.By == route.ByNoCredential {
		person = in.Body.Person
	}

	refused := func(format string, args ...any) (*output, error) {
		return nil, route.NewProblem(http.StatusUnprocessableEntity, route.BadRequest, fmt.Sprintf(format, args...))
	}
	if err := signedop.CheckName(person); err != nil {
		return refused("the person's name: %v", err)
	}

	fields := strings.Fields(in.Body.Key)
	if len(fields) != 2 || !credentialForm.MatchString(in.Body.Credential) {
		return refused("the key must be type and base64, and its id base64url")
	}
	line := strings.Join(append(fields, person, "credential:"+in.Body.Credential), " ")
	key, err := signedop.ParseKey(line, signedop.WebAuthn)
	if err == nil {
		key, err = key.WithOrigins([]string{in.Body.Origin})
	}
	if err == nil {
		err = signedop.CheckNewPasskey(key, in.Body.Signature)
	}
	if err != nil {
		return refused("OpenSSH would reject signatures of this passkey: %v. Make one on another device, or in another browser", err)
	}

	number, err := rand.Int(rand.Reader, big.NewInt(1e8))
	if err != nil {
		return nil, a.Fault(ctx, "generate a number", err)
	}
	digits := fmt.Sprintf("%08d", number)

	p := NewPasskey{
		Person: person, Number: digits[:4] + "-" + digits[4:], Key: line, Origin: in.Body.Origin, Signature: in.Body.Signature,
		ExpiresAt: a.Now().Add(keptFor).UTC().Truncate(time.Second),
	}
	if p, err = a.keep(p); err != nil {
		return nil, err
	}
	return &output{Body: p}, nil
}

// keep stores a passkey and returns it. A passkey that was sent before keeps its number. keep never evicts a pending passkey, or
// callers could push out those of others.
func (a *passkeyAPI) keep(p NewPasskey) (NewPasskey, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.kept = slices.DeleteFunc(a.kept, func(k NewPasskey) bool { return !a.Now().Before(k.ExpiresAt) })
	theirs := 0
	for _, k := range a.kept {
		if k.Key == p.Key && k.Origin == p.Origin {
			return k, nil
		}
		if k.Person == p.Person {
			theirs++
		}
	}
	if theirs >= perPerson || len(a.kept) >= inAll {
		return p, route.NewProblem(http.StatusTooManyRequests, route.RateLimited,
			"too many unconfirmed passkeys. Ask an administrator to confirm one, or retry tomorrow or after the service restarts")
	}
	a.kept = append(a.kept, p)
	return p, nil
}

// has reports whether a policy has a passkey.
func has(policy *gate.Policy, p NewPasskey) bool {
	for _, k := range policy.Document().People[p.Person].Keys {
		if strings.HasPrefix(k.Key+" ", strings.Join(strings.Fields(p.Key)[:2], " ")+" ") {
			return true
		}
	}
	return false
}

func (a *passkeyAPI) find(person, number string) (NewPasskey, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, k := range a.kept {
		hasNumber := strings.ReplaceAll(k.Number, "-", "") == strings.ReplaceAll(number, "-", "")
		if k.Person == person && hasNumber && a.Now().Before(k.ExpiresAt) {
			return k, nil
		}
	}
	return NewPasskey{}, route.NewProblem(http.StatusNotFound, route.NotFound,
		fmt.Sprintf("%s has no new passkey with this number. "+
			"Numbers expire after a day, and when the service restarts: open your own page again to get a new one",
			route.Clip(person)))
}

func (a *passkeyAPI) list(_ context.Context, in *personInput) (*listOutput, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	out := &listOutput{Body: WaitingPasskeyList{Passkeys: []WaitingPasskey{}}}
	for _, k := range a.kept {
		if k.Person == in.Person && a.Now().Before(k.ExpiresAt) {
			out.Body.Passkeys = append(out.Body.Passkeys, WaitingPasskey{Origin: k.Origin, ExpiresAt: k.ExpiresAt})
		}
	}
	return out, nil
}

func (a *passkeyAPI) get(_ context.Context, in *numberInput) (*output, error) {
	p, err := a.find(in.Person, in.Number)
	if err != nil {
		return nil, err
	}
	return &output{Body: p}, nil
}

func (a *passkeyAPI) confirm(ctx context.Context, in *confirmInput) (*output, error) {
	p, err := a.find(in.Person, in.Number)
	if err != nil {
		return nil, err
	}
	var file op.Digest
	if err := file.UnmarshalText([]byte(in.Body.PolicySHA256)); err != nil {
		return nil, route.InvalidField("body.policy_sha256", err)
	}
	policy, err := a.cfg.Reload(ctx, file)
	if err != nil {
		return nil, route.NewProblem(http.StatusConflict, route.Conflict, "can't load the policy file: "+err.Error())
	}
	if !has(policy, p) {
		return nil, route.NewProblem(http.StatusConflict, route.Conflict, "the policy file does not have this passkey")
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.kept = slices.DeleteFunc(a.kept, func(k NewPasskey) bool { return k.Key == p.Key })
	return &output{Body: p}, nil
}
