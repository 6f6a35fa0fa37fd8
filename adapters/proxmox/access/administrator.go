package access

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/internal/httptransport"
)

// This file changes a host's users, roles and rights during writ's setup, with a person's credential. The
// service never has that credential.

// Administrator is a login at one host.
type Administrator struct {
	base   string
	client *http.Client
	as     http.Header
}

// Errors of a login.
var (
	ErrWrongPassword = errors.New("the host refuses this password")
	ErrSecondFactor  = errors.New("has a second factor")
	ErrWrongCode     = errors.New("the host refuses this code")
)

// timeout is more than the host's own 30 seconds.
const timeout = 45 * time.Second

func connect(base string, conf *tls.Config) *Administrator {
	dial := httptransport.New().DialContext
	return &Administrator{
		base: strings.TrimSuffix(strings.TrimRight(base, "/"), "/api2/json") + "/api2/json", as: http.Header{},
		client: &http.Client{
			Timeout: timeout, Transport: &http.Transport{DialContext: dial, TLSClientConfig: conf, DisableKeepAlives: true},
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}
}

// AdministratorWithToken uses an API token.
func AdministratorWithToken(base string, conf *tls.Config, id string, secret api.Secret) *Administrator {
	a := connect(base, conf)
	a.as.Set("Authorization", "PVEAPIToken="+id+"="+string(secret))
	return a
}

// AdministratorWithPassword logs a user in. If the user has a second factor, the error is a *SecondFactorError.
func AdministratorWithPassword(
	ctx context.Context, base string, conf *tls.Config, user string, password api.Secret,
) (*Administrator, error) {
	return connect(base, conf).logIn(ctx, user, url.Values{"password": {string(password)}}, ErrWrongPassword)
}

// logIn gets a ticket. If the host rejects the proof, the returned error wraps the argument named wrong.
func (a *Administrator) logIn(ctx context.Context, user string, proof url.Values, wrong error) (*Administrator, error) {
	proof.Set("username", user)
	var answer struct {
		Ticket  string `json:"ticket"`
		CSRF    string `json:"CSRFPreventionToken"`
		NeedTFA int    `json:"NeedTFA"`
	}
	err := a.Do(ctx, http.MethodPost, "/access/ticket", proof, &answer)
	var refused *refusalError
	switch {
	case errors.As(err, &refused) && refused.code == http.StatusUnauthorized:
		return nil, fmt.Errorf("%w for %s", wrong, user)
	case err != nil:
		return nil, fmt.Errorf("sign in as %s: %w", user, err)
	case answer.NeedTFA != 0 || strings.HasPrefix(answer.Ticket, challengePrefix):
		return nil, &SecondFactorError{login: a, user: user, challenge: answer.Ticket}
	case answer.Ticket == "" || answer.CSRF == "":
		return nil, errors.New("the host's answer holds no ticket")
	}
	a.as.Set("Cookie", "PVEAuthCookie="+url.QueryEscape(answer.Ticket))
	a.as.Set("CSRFPreventionToken", answer.CSRF)
	return a, nil
}

// Do sends a request once and decodes the answer's data. Its errors include the host's error text.
func (a *Administrator) Do(ctx context.Context, method, path string, params url.Values, into any) error {
	target, body := a.base+path, io.Reader(nil)
	if method == http.MethodGet || method == http.MethodDelete {
		if len(params) > 0 {
			target += "?" + params.Encode()
		}
	} else {
		body = strings.NewReader(params.Encode())
	}

	req, err := http.NewRequestWithContext(ctx, method, target, body)
	if err != nil {
		return err
	}
	req.GetBody = nil // or net/http might send it again
	for name, values := range a.as {
		req.Header[name] = values
	}
	if body != nil {
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}

	res, err := a.client.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	data, err := io.ReadAll(io.LimitReader(res.Body, api.MaxReply+1))
	if err != nil {
		return fmt.Errorf("%s %s: the answer broke off: %w", method, path, err)
	}
	if len(data) > api.MaxReply {
		return fmt.Errorf("%s %s: the answer is longer than writ's limit of %d MiB", method, path, api.MaxReply>>20)
	}

	var answer struct {
		Data    json.RawMessage   `json:"data"`
		Errors  map[string]string `json:"errors"`
		Message string            `json:"message"`
	}
	err = json.Unmarshal(data, &answer)
	if res.StatusCode != http.StatusOK {
		return refusal(method, path, res, answer.Errors)
	}
	if err == nil && into != nil && !bytes.Equal(answer.Data, []byte("null")) {
		err = json.Unmarshal(answer.Data, into)
	}
	if err != nil {
		return fmt.Errorf("%s %s: the answer is not from Proxmox VE", method, path)
	}
	return nil
}

// refusalError is the host's error.
type refusalError struct {
	code  int
	words string
}

func (e *refusalError) Error() string { return e.words }

// IsForbidden reports whether the host has refused an administrator's request for lack of a right.
func IsForbidden(err error) bool {
	refused, ok := errors.AsType[*refusalError](err)
	return ok && refused.code == http.StatusForbidden
}

func refusal(method, path string, res *http.Response, wrong map[string]string) error {
	var fields []string
	for name, why := range wrong {
		fields = append(fields, name+": "+strings.TrimSpace(why))
	}
	slices.Sort(fields)
	return &refusalError{res.StatusCode, api.Clip(strings.Join(append([]string{method + " " + path + ": " + res.Status}, fields...), "; "))}
}
