package httpapi

import (
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/signin"
)

const sessionPath = "/v1/session"

// A Session describes the caller.
type Session struct {
	Name       string        `json:"name" doc:"The caller's name in the ledger."`
	Person     string        `json:"person,omitempty" doc:"The person for whom the caller acts, by their name in the policy. Omitted if there is none."`
	Scopes     []route.Scope `json:"scopes" nullable:"false" doc:"The caller's scopes: submit, read, resolve, void, request, agent, backup."`
	By         string        `json:"by" enum:"sign-in,token,certificate,socket,local" doc:"How the caller was authenticated. socket: as an administrator of the service's machine. local: not at all, and every local user has all scopes."`
	Until      time.Time     `json:"until,omitzero" doc:"When the session or token expires. Omitted if it doesn't expire."`
	Audience   string        `json:"audience,omitempty" doc:"The audience that writs for this service must name."`
	Ledger     string        `json:"ledger" doc:"The ledger's id. Unlike the audience, it doesn't change when people accept a restored copy."`
	URL        string        `json:"url,omitempty" doc:"The service's public URL. Sign-in links and passkeys use it."`
	ProxmoxURL string        `json:"proxmox_url,omitempty" doc:"The URL of the Proxmox VE web interface."`
	RecycleBin bool          `json:"recycle_bin,omitzero" doc:"The policy uses the recycle bin (undo), or the bin holds guests."`
	Tokenless  bool          `json:"tokenless,omitzero" doc:"Only on the socket: the service was started without tokens, so it lets in every local user."`
	Instance   string        `json:"instance,omitempty" doc:"Only on the socket: the name of this instance of the service."`
}

type sessionOutput struct{ Body Session }

type signInOutput struct {
	SetCookie string `header:"Set-Cookie"`
	Body      Session
}

// A sender lets operations read the HTTP request, to set cookies.
type sender struct{ r *http.Request }

// Resolve implements huma.Resolver.
func (s *sender) Resolve(ctx huma.Context) []error {
	s.r, _ = humago.Unwrap(ctx)
	return nil
}

type signInInput struct {
	sender

	Body struct {
		Secret string `json:"secret" minLength:"1" maxLength:"128" doc:"The last part of the link."`
	}
}

// A SignInChallenge is what a passkey signs to sign in.
type SignInChallenge struct {
	Challenge string `json:"challenge" doc:"A random value in hex. It works once, within five minutes, at the instance that made it."`
}

type challengeOutput struct{ Body SignInChallenge }

type passkeySignInInput struct {
	sender

	Body struct {
		Challenge  string `json:"challenge" minLength:"1" maxLength:"256"`
		Credential string `json:"credential" maxLength:"1400" doc:"The passkey's credential id, in base64url."`
		Signature  []byte `json:"signature" doc:"The last field of an SSHSIG in the namespace writ-sign-in@v1, in base64."`
	}
}

type signOutInput struct{ sender }

type signOutOutput struct {
	SetCookie string `header:"Set-Cookie"`
}

func (a *API) registerSession() {
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "session", Path: sessionPath, Summary: "Show who the caller is",
		Description: "Also returns the audience that writs must name.",
	}, Session{}, "The caller.", nil, route.Scopes()...), func(ctx context.Context, _ *struct{}) (*sessionOutput, error) {
		return &sessionOutput{Body: a.session(ctx, route.CallerFrom(ctx))}, nil
	})

	if a.cfg.Callers.SignIns == nil {
		return
	}

	signIn := a.Post(huma.Operation{
		OperationID: "sign-in", Path: sessionPath, Summary: "Sign a browser in to the web page",
		Description: "Takes the secret of a link from writ token create --web, " +
			"which works once and expires after ten minutes. " +
			"The response sets a cookie, which only the service's own page can use. Programs use a token instead.",
	}, Session{}, map[int]string{200: "The browser is signed in."}, map[int]string{
		401: "The link is unknown or was revoked.", 403: "The request didn't come from the service's own page.",
		409: "The browser is signed in as another person, who must sign out first.",
		410: "The link was already used, or is older than ten minutes.",
	})
	signIn.Middlewares = huma.Middlewares{a.fromPage, a.BufferBody}
	delete(signIn.Responses, "429")
	huma.Register(a.API, signIn, func(ctx context.Context, in *signInInput) (*signInOutput, error) {
		cookie, c, p := a.Callers.SignIn(in.r, in.Body.Secret)
		if p != nil {
			return nil, p
		}
		return &signInOutput{SetCookie: cookie, Body: a.session(ctx, c)}, nil
	})

	signOut := a.Get(huma.Operation{
		OperationID: "sign-out", Path: sessionPath, Summary: "Sign out", DefaultStatus: http.StatusNoContent,
		Description: "Ends this browser's session. Tokens stay valid.",
	}, Session{}, "", map[int]string{
		409: "The caller didn't sign in with a link or a passkey, so there is no session to end.",
	}, route.Scopes()...)
	signOut.Method = http.MethodDelete
	signOut.Responses["204"] = &huma.Response{Description: "The browser is signed out."}
	huma.Register(a.API, signOut, func(ctx context.Context, in *signOutInput) (*signOutOutput, error) {
		cookie, p := a.Callers.SignOut(ctx, in.r, route.CallerFrom(ctx))
		if p != nil {
			return nil, p
		}
		return &signOutOutput{SetCookie: cookie}, nil
	})

	if a.cfg.Callers.Passkeys != nil {
		a.registerPasskeySignIn()
	}
}

func (a *API) registerPasskeySignIn() {
	challenge := a.Get(huma.Operation{
		OperationID: "sign-in-challenge", Path: sessionPath + "/challenge", Summary: "Get a challenge for a sign-in with a passkey",
		Description: "The service stores nothing until a passkey has signed the challenge.",
	}, SignInChallenge{}, "A new challenge.", nil)
	challenge.Middlewares = nil
	for _, status := range []string{"401", "403", "429"} {
		delete(challenge.Responses, status)
	}
	huma.Register(a.API, challenge, func(context.Context, *struct{}) (*challengeOutput, error) {
		return &challengeOutput{Body: SignInChallenge{Challenge: a.cfg.Callers.Passkeys.Challenge()}}, nil
	})

	signIn := a.Post(huma.Operation{
		OperationID: "sign-in-with-passkey", Path: sessionPath + "/passkey", Summary: "Sign a browser in with a passkey",
		Description: "The response sets a cookie with the scopes of the person's token. The signature approves nothing.",
	}, Session{}, map[int]string{200: "The browser is signed in."}, map[int]string{
		401: "No valid passkey made the signature, or the passkey is older than the person's token.",
		403: "The request didn't come from the service's own page.",
		410: "The challenge was already used, has expired, or is from another instance.",
	})
	signIn.Middlewares = huma.Middlewares{a.fromPage, a.BufferBody}
	delete(signIn.Responses, "429")
	huma.Register(a.API, signIn, func(ctx context.Context, in *passkeySignInInput) (*signInOutput, error) {
		proof := signin.Proof{Challenge: in.Body.Challenge, Credential: in.Body.Credential, Signature: in.Body.Signature}
		cookie, c, p := a.Callers.SignInWithPasskey(in.r, proof)
		if p != nil {
			return nil, p
		}
		return &signInOutput{SetCookie: cookie, Body: a.session(ctx, c)}, nil
	})
}

func (a *API) session(ctx context.Context, c route.Caller) Session {
	ctx, cancel := context.WithTimeout(ctx, route.BriefRead)
	defer cancel()
	s := Session{
		Name: c.Name, Person: c.Owner, Scopes: c.Scopes, By: c.By,
		Audience: a.cfg.Audience, Ledger: string(a.cfg.Ledger.LedgerID()), URL: a.cfg.Callers.URL, ProxmoxURL: a.cfg.ProxmoxURL,
		RecycleBin: a.cfg.Requests != nil && a.cfg.Requests.UsesBin(ctx),
		Tokenless:  c.By == route.BySocket && !a.Callers.Identified(),
	}
	if c.By == route.BySocket {
		s.Instance = a.cfg.Instance
	}
	if !c.Until.IsZero() {
		s.Until = c.Until.UTC()
	}
	return s
}

// fromPage rejects requests that don't come from the service's own page.
func (a *API) fromPage(ctx huma.Context, next func(huma.Context)) {
	r, w := humago.Unwrap(ctx)
	p := a.Callers.CheckPage(r)
	if p == nil && r.Header.Get("Origin") == "" {
		p = route.NewProblem(
			http.StatusForbidden, route.WrongOrigin,
			"sign-in only works from the service's own page; programs must send a token",
		)
	}
	if p != nil {
		route.SendProblem(w, p, a.Log)
		return
	}
	next(ctx)
}
