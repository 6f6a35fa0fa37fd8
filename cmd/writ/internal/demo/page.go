package demo

import (
	"context"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// standIn is the page that visitors see in place of Proxmox VE's own.
//
//go:embed standin
var standIn embed.FS

// A page is Proxmox VE's own page in a browser.
type page struct {
	url, ticket, csrf string
	client            *http.Client
}

// openPage signs a person in at the gateway.
func (w *world) openPage(ctx context.Context, person string) (page, error) {
	const password = "demo-password" // the stand-in signs in with it, too
	w.sim.AddUser(person+"@pve", password)
	w.sim.Grant("/", person+"@pve", "PVEAdmin", true)
	p := page{url: w.service.GatewayURL, client: w.client}
	var signedIn struct{ Ticket, CSRFPreventionToken string }
	form := url.Values{"username": {person}, "password": {password}, "realm": {"pve"}}
	err := p.call(ctx, http.MethodPost, "/access/ticket", form.Encode(), &signedIn)
	if err != nil {
		return p, err
	}
	p.ticket, p.csrf = signedIn.Ticket, signedIn.CSRFPreventionToken
	var guests []any
	return p, p.call(ctx, http.MethodGet, "/cluster/resources", "", &guests)
}

// call sends a request as the page does, and decodes the data.
func (p page) call(ctx context.Context, method, path, form string, data any) error {
	req, err := http.NewRequestWithContext(ctx, method, p.url+"/api2/extjs"+path, strings.NewReader(form))
	if err != nil {
		return err
	}
	req.Header.Set("X-Requested-With", "XMLHttpRequest")
	if form != "" {
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded; charset=UTF-8")
	}
	if p.ticket != "" {
		req.Header.Set("Cookie", "PVEAuthCookie="+url.QueryEscape(p.ticket))
		req.Header.Set("CSRFPreventionToken", p.csrf)
	}

	resp, err := p.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	var got struct {
		Success int
		Message string
		Data    json.RawMessage
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, 1<<20)).Decode(&got); err != nil {
		return fmt.Errorf("%s %s: %s with an answer that can't be read: %w", method, path, resp.Status, err)
	}
	if got.Success != 1 {
		return errors.New(got.Message)
	}
	return json.Unmarshal(got.Data, data)
}

// waitingRequest waits for a request that needs approval.
func (w *world) waitingRequest(ctx context.Context) (asked requested, err error) {
	for {
		var list struct {
			Requests []requested `json:"requests"`
		}
		if _, err := w.call(ctx, http.MethodGet, "/v1/requests?state=open", w.token, nil, &list); err != nil {
			return asked, err
		}
		if len(list.Requests) > 0 {
			_, err := w.call(ctx, http.MethodGet, "/v1/requests/"+string(list.Requests[0].Nonce), w.token, nil, &asked)
			return asked, err
		}
		if err := (clock.System{}).Wait(ctx, 20*time.Millisecond); err != nil {
			return asked, fmt.Errorf("there is no request to approve: %w", err)
		}
	}
}

// A requested is the service's response about a request.
type requested struct {
	Nonce    op.Nonce `json:"nonce"`
	State    string   `json:"state"`
	Missing  string   `json:"missing"`
	Document []byte   `json:"document"`
	Reason   string   `json:"reason"` // of a refusal, or the document's
	Detail   string   `json:"detail"`
}

// approve signs a request's document as a person, and submits the signature.
func (w *world) approve(ctx context.Context, token string, r requested, name string) (requested, error) {
	raw, err := signedop.Assemble(r.Document)
	if err != nil {
		return requested{}, err
	}
	pae, err := signedop.PAEOf(raw)
	if err != nil {
		return requested{}, err
	}
	for _, p := range w.people {
		if p.name != name {
			continue
		}
		sig, err := p.signer.Sign(pae)
		if err != nil {
			return requested{}, err
		}
		return w.request(ctx, token, "/"+string(r.Nonce)+"/signatures", map[string]any{"key": p.signer.Key().Fingerprint, "signature": sig})
	}
	return requested{}, fmt.Errorf("there is no person %s", name)
}

func (w *world) request(ctx context.Context, token, path string, body any) (got requested, err error) {
	_, err = w.call(ctx, http.MethodPost, "/v1/requests"+path, token, body, &got)
	return got, err
}
