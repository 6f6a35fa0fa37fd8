package requests

import (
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

// Limits on what is kept. perPerson also keeps callers from making passkeys until one has a number that the person has
// already read aloud.
const (
	keptFor   = 24 * time.Hour
	perPerson = 10
	inAll     = 200
)

// PasskeyConfig says how a policy comes into force.
type PasskeyConfig struct {
	// Reload reads the policy file again if its bytes have this digest, and returns the policy in force.
	Reload func(ctx context.Context, file op.Digest) (*gate.Policy, error)
}

// A NewPasskey is one that the policy doesn't have yet.
type NewPasskey struct {
	Person    string    `json:"person" doc:"Who made it, by the name in the policy."`
	Number    string    `json:"number" example:"4719-0362" doc:"Random. The person reads it to the administrator who adds the passkey to the policy."`
	Key       string    `json:"key" doc:"The line of its public key. The comment holds the person and the passkey's id at the browser."`
	Origin    string    `json:"origin" example:"https://writ.example.org" doc:"The page on which it signs."`
	Signature []byte    `json:"signature" doc:"An SSHSIG over a test message, in base64. OpenSSH accepts it."`
	ExpiresAt time.Time `json:"expires_at" doc:"When the number is forgotten."`
}

// A WaitingPasskey is a NewPasskey without what it takes to confirm it.
type WaitingPasskey struct {
	Origin    string    `json:"origin" example:"https://writ.example.org" doc:"The page on which it signs."`
	ExpiresAt time.Time `json:"expires_at" doc:"When its number is forgotten."`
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
		Person     string `json:"person,omitempty" maxLength:"64" doc:"Only where the service doesn't tell callers apart: who made it."`
		Key        string `json:"key" minLength:"1" maxLength:"2048" doc:"The public key, as type and base64."`
		Credential string `json:"credential" minLength:"1" maxLength:"1400" doc:"Its id at the browser, in base64url."`
		Origin     string `json:"origin" minLength:"1" maxLength:"512" doc:"The page on which it signs."`
		Signature  []byte `json:"signature" doc:"Its SSHSIG over the test message, in the namespace writ-passkey@v1."`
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
		PolicySHA256 string `json:"policy_sha256" pattern:"^[0-9a-f]{64}$" doc:"The SHA-256 of the policy file that has the passkey, in hex. Other files aren't changed, because people may be editing them."`
	}
}

type output struct{ Body NewPasskey }

type passkeyAPI struct {
	*route.Routes

	cfg PasskeyConfig
	mu  sync.Mutex // guards kept
	// kept holds the oldest first. After a restart the page sends its passkey again, and gets another number.
	kept []NewPasskey
}

// RegisterPasskeys adds the operations.
func RegisterPasskeys(routes *route.Routes, cfg PasskeyConfig) {
	a := &passkeyAPI{Routes: routes, cfg: cfg}
	unknown := map[int]string{403: "The caller lacks the scope, or another site's page sent this.", 404: "This person has no new passkey with this number, or not any more."}
	huma.Register(a.API, a.Post(huma.Operation{
		OperationID: "add-passkey", Path: "/v1/passkeys", Summary: "Show a new passkey to the people who maintain the policy",
		Description: "The answer has a number for them, which its owner reads aloud: writ passkey confirm PERSON NUMBER adds the passkey to the policy. It counts for nothing before.",
	}, NewPasskey{}, map[int]string{200: "The passkey, with its number."}, map[int]string{
		422: "OpenSSH would reject its signatures, and the detail says why; or the request is out of form.",
		429: "Too many requests by this caller, or too many new passkeys of this person are waiting.",
	}, route.ScopeSubmit), a.add)
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "list-passkeys", Path: "/v1/passkeys/{person}", Summary: "List a person's new passkeys",
		Description: "It leaves out their numbers, which only the person may tell.",
	}, WaitingPasskeyList{}, "The passkeys that wait to be confirmed.", nil, route.ScopeSubmit), a.list)
	get := a.Get(huma.Operation{
		OperationID: "get-passkey", Path: "/v1/passkeys/{person}/{number}", Summary: "Show a new passkey by its number",
		Description: "For the people who add it to the policy. On the service's machine they need no token.",
	}, NewPasskey{}, "The passkey.", unknown, route.ScopeSubmit)
	confirm := a.Post(huma.Operation{
		OperationID: "confirm-passkey", Path: "/v1/passkeys/{person}/{number}/confirm", Summary: "Put a policy in force that has a new passkey",
		Description: "Reloads the policy file. An administrator must have added the passkey to it. On the service's machine this needs no token.",
	}, NewPasskey{}, map[int]string{200: "The passkey counts from now on."}, map[int]string{403: unknown[403], 404: unknown[404], 409: "The policy file doesn't have the passkey, is another one, or can't be put in force: the detail says why."}, route.ScopeSubmit)
	for _, o := range []*huma.Operation{&get, &confirm} {
		o.Middlewares[0] = a.unlessHere(o.Middlewares[0])
	}
	huma.Register(a.API, get, a.get)
	huma.Register(a.API, confirm, a.confirm)
}

// unlessHere lets programs on the service's machine call without a token, because administrators often have none. They
// still need a number, and the digest of the policy file.
func (a *passkeyAPI) unlessHere(authenticate func(huma.Context, func(huma.Context))) func(huma.Context, func(huma.Context)) {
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

// fromThisMachine reports whether a request comes from a loopback address, or from the address that it was sent to. A
// proxy on this machine forwards those of others, too, and says so in a header.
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
	return addr.IsLoopback() || ok && at.AddrPort().Addr().Unmap() == addr
}

var credentialForm = regexp.MustCompile(`^[A-Za-z0-9_-]+$`)

func (a *passkeyAPI) add(ctx context.Context, in *newInput) (*output, error) {
	caller := route.CallerFrom(ctx)
	person := caller.Owner
	if person == "" {
		person = caller.Name
	}
	if caller.By == route.ByNothing {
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
		return nil, a.Fault(ctx, "draw a number", err)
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

// keep returns the passkey as it is kept: one that was sent before has its number already. It never removes a passkey
// that still waits, or callers could push out those of others.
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
			"too many new passkeys are waiting. Have one of them confirmed, or try again tomorrow or after a restart of the service")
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
		if k.Person == person && strings.ReplaceAll(k.Number, "-", "") == strings.ReplaceAll(number, "-", "") && a.Now().Before(k.ExpiresAt) {
			return k, nil
		}
	}
	return NewPasskey{}, route.NewProblem(http.StatusNotFound, route.NotFound,
		fmt.Sprintf("%s has no new passkey with this number. Numbers last a day, and no restart of the service: open your own page again for another one", route.Clip(person)))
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
		return nil, route.NewProblem(http.StatusConflict, route.Conflict, "the policy file can't be put in force: "+err.Error())
	}
	if !has(policy, p) {
		return nil, route.NewProblem(http.StatusConflict, route.Conflict, "the policy file does not have this passkey")
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.kept = slices.DeleteFunc(a.kept, func(k NewPasskey) bool { return k.Key == p.Key })
	return &output{Body: p}, nil
}
