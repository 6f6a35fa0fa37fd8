//go:build slow || long

package browser

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
)

// agentAsks has an AI agent request the destruction of a virtual machine, and returns the request's nonce.
func (s *site) agentAsks(vmid int, reason string) string {
	s.T.Helper()
	return s.agentSends("/v1/requests",
		fmt.Sprintf(`{"intent":{"class":"guest-destroy","target":{"guest":{"type":"qemu","vmid":%d}}},"reason":%q}`, vmid, reason))
}

// agentSends sends a call as an AI agent, and returns the nonce of the request that answers it.
func (s *site) agentSends(path, body string) string {
	s.T.Helper()
	r, err := http.NewRequestWithContext(s.T.Context(), http.MethodPost, s.url+path, strings.NewReader(body))
	s.must(err)
	r.Header.Set("Authorization", "Bearer "+agentToken)
	r.Header.Set("Content-Type", "application/json")
	answer, err := writtest.Client.Do(r)
	s.must(err)
	defer answer.Body.Close()
	var made struct{ Nonce string }
	s.must(json.NewDecoder(answer.Body).Decode(&made))
	return made.Nonce
}

// agentsGuestStays checks that an agent's request changes nothing before a person approves it, and that the page says so.
func (s *site) agentsGuestStays(approver *person, vmid int, name string) {
	s.T.Helper()
	nonce := s.agentAsks(vmid, "it is unused")
	approver.open("/#/request/" + nonce)
	approver.sees("The guest goes into the recycle bin with the first approval", "Approve: destroy "+name)
	if g, there := s.Sim.Guest(vmid); !there || g.Protection {
		s.T.Errorf("before the approval, the host has %+v", g)
	}
	approver.clicks("Approve: destroy " + name)
	approver.sees(name + " is in the recycle bin")
	if g, there := s.Sim.Guest(vmid); !there || !g.Protection {
		s.T.Errorf("after the approval, the host has %+v", g)
	}
	s.agentSends("/v1/requests/"+nonce+"/withdraw", `{"reason":"it is needed"}`)
}
