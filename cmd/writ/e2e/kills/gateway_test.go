//go:build slow || long

package kills_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/internal/porttest"
)

// A tool only knows the API of Proxmox VE. It destroys one guest, and follows the task.
type tool struct {
	s          *site
	at, secret string
	guest      pvesim.Guest
	tasks      []string
}

// ask sends a request. It returns "" without an answer.
func (c *tool) ask(method, path string) (status, data string) {
	r, err := http.NewRequestWithContext(c.s.t.Context(), method, c.at+"/api2/json"+path, nil)
	if err != nil {
		return "", ""
	}
	r.Header.Set("Authorization", "PVEAPIToken="+c.s.cluster.TokenID+"="+c.secret)
	resp, err := c.s.load.client.Do(r)
	if err != nil {
		return "", ""
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return "", ""
	}
	return resp.Status, string(text)
}

// destroy behaves like a tool until the guest is gone, and checks the answers.
func (c *tool) destroy() {
	t := c.s.t
	path := fmt.Sprintf("/nodes/%s/%s/%d", c.guest.Node, c.guest.Kind, c.guest.VMID)
	for upid := ""; t.Context().Err() == nil; <-time.After(20 * time.Millisecond) {
		if upid == "" {
			status, body := c.ask(http.MethodDelete, path)
			var answer struct{ Data string }
			switch {
			case strings.Contains(status, "does not exist"):
				c.wantGone("the host's words")
				return
			case strings.HasPrefix(status, "503"):
				t.Errorf("a destroy got %s, which some tools take for success", status)
			case strings.HasPrefix(status, "200") && json.Unmarshal([]byte(body), &answer) == nil:
				if upid = answer.Data; len(c.tasks) == 0 || c.tasks[len(c.tasks)-1] != upid {
					c.tasks = append(c.tasks, upid)
				}
			}
			continue
		}
		status, body := c.ask(http.MethodGet, "/nodes/"+c.guest.Node+"/tasks/"+upid+"/status")
		var answer struct {
			Data struct{ Status, ExitStatus string }
		}
		switch {
		case status == "": // the service is down
		case !strings.HasPrefix(status, "200") || json.Unmarshal([]byte(body), &answer) != nil:
			t.Errorf("a poll got %s %s, for which tools send their destroy again", status, body)
			return
		case answer.Data.ExitStatus == "OK":
			c.wantGone("its task")
			return
		case answer.Data.Status == "stopped":
			upid = "" // a controller asks again
		}
	}
}

func (c *tool) wantGone(who string) {
	for _, g := range c.s.cluster.guests() {
		if g.VMID == c.guest.VMID {
			c.s.t.Errorf("guest %d exists, although it is gone according to %s", g.VMID, who)
		}
	}
}

// approveAll signs all open requests, as far as the service answers.
func (s *site) approveAll(base string) {
	if open, ok := s.see(base, nil); ok {
		s.approveTogether(context.Background(), base, open, 0)
	}
}

func (s *site) tryGet(url string, out any) bool {
	resp, err := s.load.client.Get(url)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	return resp.StatusCode == http.StatusOK && json.NewDecoder(resp.Body).Decode(out) == nil
}

// Tools poll the gateway while the service is killed. Each guest is destroyed once, by one task, and no task
// ends too early.
func TestKillsWhileToolsPoll(t *testing.T) {
	t.Parallel()
	s := newSite(t, build(t))
	at := porttest.Free(t)
	s.env = append(s.env, "WRIT_SERVE_PROXMOX_LISTEN="+at)
	secret, err := os.ReadFile(s.cluster.SecretFile)
	if err != nil {
		t.Fatal(err)
	}
	const guests = 8
	tools := make([]*tool, guests)
	var polling sync.WaitGroup
	s.start()
	base := s.answers()
	for i := range tools {
		g, err := s.cluster.bystander(i)
		if err != nil {
			t.Fatal(err)
		}
		tools[i] = &tool{s: s, at: "http://" + at, secret: strings.TrimSpace(string(secret)), guest: g}
		polling.Go(tools[i].destroy)
	}
	for range *kills {
		s.pause(time.Duration(s.rng.Int64N(int64(150 * time.Millisecond))))
		if s.rng.IntN(2) == 0 {
			go s.approveAll(base)
			s.pause(time.Duration(s.rng.Int64N(int64(50 * time.Millisecond))))
		}
		s.kill()
		s.start()
		base = s.answers()
	}
	ended := make(chan struct{})
	go func() { polling.Wait(); close(ended) }()
	for done := false; !done; {
		s.approveAll(base)
		s.lift(s.recovery(base)) // the protection against a lost request would last for minutes
		select {
		case <-ended:
			done = true
		case <-time.After(100 * time.Millisecond):
		}
	}
	destroyed := make(map[int]int)
	for _, e := range s.cluster.effects() {
		if e.Kind == cluster.GuestDestroyed {
			destroyed[e.VMID]++
		}
	}
	for _, c := range tools {
		if n := destroyed[c.guest.VMID]; n != 1 || len(c.tasks) > 1 {
			t.Errorf("guest %d was destroyed %d times, with the tasks %q", c.guest.VMID, n, c.tasks)
		}
	}
	s.stop()
}
