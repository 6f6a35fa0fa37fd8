package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// sceneClicked has a person click Remove on Proxmox VE's own page, and two others approve.
func sceneClicked() scene {
	var wiki pvesim.Guest
	var asked, own requested
	var early int
	var waiting, ended string
	return scene{
		title: "Click Remove in Proxmox VE, approve on the phone",
		story: "alice has opened Proxmox VE's own page through writ's gateway, and clicks Remove for VM 109\n" +
			"\"old-wiki\". writ holds the call back until two colleagues have approved.",
		play: func(ctx context.Context, w *world) (err error) {
			if wiki, err = mustGuest(w, 109); err != nil {
				return err
			}
			p, err := w.openPage(ctx, "alice")
			if err != nil {
				return err
			}
			var upid string
			path := "/nodes/" + wiki.Node + "/qemu/109?purge=0&destroy-unreferenced-disks=0"
			if err := p.call(ctx, http.MethodDelete, path, "", &upid); err != nil {
				return err
			}
			if asked, err = w.waitingRequest(ctx); err != nil {
				return err
			}
			if waiting, err = p.status(ctx, upid); err != nil {
				return err
			}
			w.show.say("alice clicks Remove. Her list of tasks says: %s", waiting)
			w.show.say("bob and carol read: %s", asked.Reason)
			if own, err = w.approve(ctx, w.token, asked, "alice"); err != nil {
				return err
			}
			following, stop := context.WithTimeout(ctx, 30*time.Second)
			defer stop()
			shown := w.follow(following, asked.Nonce)
			if _, err := w.approve(ctx, w.token, asked, "bob"); err != nil {
				return err
			}
			early = w.deleteRequests(109)
			w.show.say("both approve, each with their own passkey or SSH key")
			if _, err := w.approve(ctx, w.token, asked, "carol"); err != nil {
				return err
			}
			if err := <-shown; err != nil {
				return fmt.Errorf("follow the ledger: %w", err)
			}
			if ended, err = p.status(ctx, upid); err != nil {
				return err
			}
			w.row("destroy VM 109, by a click on Remove", "approved by two", w.effectsText())
			return nil
		},
		claims: func(ctx context.Context, w *world) ([]claim, error) {
			o, err := w.onRecord(ctx, asked.Nonce)
			if err != nil {
				return nil, err
			}
			return []claim{
				claimEqual("the page said what the task waits for", strings.HasPrefix(waiting, "waiting for approval: "), true),
				claimEqual("alice can't approve her own click", own.Reason, "self-approval"),
				claimEqual("after one approval, no change was sent to the host", early, 0),
				claimEqual("after the second approval, the machine was destroyed exactly once", w.destroyed(wiki), 1),
				claimEqual("the page's task ended with OK", ended, "OK"),
				claimEqual("the ledger records the success, and its hash chain is intact", o.State.String(), op.StateSucceeded.String()),
			}, nil
		},
	}
}

// A page is Proxmox VE's own page in a browser.
type page struct {
	url, ticket, csrf string
	client            *http.Client
}

// openPage signs a person in at the gateway.
func (w *world) openPage(ctx context.Context, person string) (page, error) {
	const password = "correct horse battery staple"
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

// status returns a task's status from the page's list.
func (p page) status(ctx context.Context, upid string) (string, error) {
	for {
		var rows []struct{ UPID, Status string }
		if err := p.call(ctx, http.MethodGet, "/cluster/tasks", "", &rows); err != nil {
			return "", err
		}
		for _, row := range rows {
			if row.UPID == upid && row.Status != "" {
				return strings.TrimPrefix(row.Status, "WARNINGS: "), nil
			}
		}
		if err := (clock.System{}).Wait(ctx, 20*time.Millisecond); err != nil {
			return "", fmt.Errorf("the page doesn't show the state of task %s: %w", upid, err)
		}
	}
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
