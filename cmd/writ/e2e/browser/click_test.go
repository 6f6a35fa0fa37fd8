//go:build slow || long

package browser

import (
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
)

// nodePassword is the password of people at the simulated host.
const nodePassword = "correct horse"

// clickRemove sends what Proxmox VE's page sends when a user signs in and removes a virtual machine.
func clickRemove(t *testing.T, browser *http.Client, gateway, user, vmid string) {
	t.Helper()
	var session struct{ Ticket, CSRFPreventionToken string }
	call := func(method, path string, form url.Values, data any) {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), method, gateway+"/api2/extjs"+path, strings.NewReader(form.Encode()))
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("X-Requested-With", "XMLHttpRequest")
		if session.Ticket == "" {
			req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		} else {
			req.Header.Set("Cookie", "PVEAuthCookie="+url.QueryEscape(session.Ticket))
			req.Header.Set("CSRFPreventionToken", session.CSRFPreventionToken)
		}
		resp, err := browser.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		answer := struct{ Success, Data any }{Data: data}
		if err != nil || json.Unmarshal(body, &answer) != nil || answer.Success != 1.0 {
			t.Fatalf("%s %s: %s, %v: %s", method, path, resp.Status, err, body)
		}
	}
	call(http.MethodPost, "/access/ticket",
		url.Values{"username": {user}, "realm": {"pve"}, "password": {nodePassword}, "new-format": {"1"}}, &session)
	call(http.MethodDelete, "/nodes/pve1/qemu/"+vmid+"?purge=0&destroy-unreferenced-disks=0", nil, new(string))
}
