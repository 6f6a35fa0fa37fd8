package executor_test

import (
	"net"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/slowtest"
)

func TestLaunchRefusesWhatIsNotADestroyOfTheTarget(t *testing.T) {
	cases := map[string]func(*op.Launching){
		"another class":             func(l *op.Launching) { l.Class = op.GuestStop },
		"no guest":                  func(l *op.Launching) { l.Target.Guest = nil },
		"a VMID out of bounds":      func(l *op.Launching) { l.Target.Guest.VMID = 1 },
		"nothing observed":          func(l *op.Launching) { l.Observed.Found = false },
		"another guest observed":    func(l *op.Launching) { l.Observed.VMID = 106 },
		"another type observed":     func(l *op.Launching) { l.Observed.Type = op.LXC },
		"another node announced":    func(l *op.Launching) { l.Node = "pve2" },
		"another credential":        func(l *op.Launching) { l.Credential = "root@pam!x" },
		"no op id":                  func(l *op.Launching) { l.OpID = "" },
		"another method":            func(l *op.Launching) { l.Request.Method = "POST" },
		"another path":              func(l *op.Launching) { l.Request.Path = "/nodes/pve1/qemu/106" },
		"a path with more":          func(l *op.Launching) { l.Request.Path += "/snapshot/a" },
		"a path outside":            func(l *op.Launching) { l.Request.Path = "/nodes/pve1/../pve1/qemu/105" },
		"an unknown parameter":      func(l *op.Launching) { l.Request.Query = "skiplock=1" },
		"force of a machine":        func(l *op.Launching) { l.Request.Query = "force=1" },
		"a parameter twice":         func(l *op.Launching) { l.Request.Query = "purge=0&purge=1" },
		"a boolean in words":        func(l *op.Launching) { l.Request.Query = "purge=true" },
		"a query in another form":   func(l *op.Launching) { l.Request.Query = "purge=%31" },
		"a query that does not end": func(l *op.Launching) { l.Request.Query = "purge=1&" },
	}
	for name, change := range cases {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewRawHost(t)
			l := proxmoxtest.Launching(proxmoxtest.VM105, "")
			change(l)
			_, err := proxmoxtest.Launch(t.Context(), r.Host().Executors()[op.GuestDestroy], l)
			if !host.IsDefinite(err) {
				t.Errorf("got %v, want a definite error", err)
			}
			if got := r.Requests(); len(got) != 0 {
				t.Errorf("requests: got %q, want none", got)
			}
		})
	}
}

// A second launch must not report that nothing happened.
func TestSecondLaunchOfAnAttemptIsRefusedAndAmbiguous(t *testing.T) {
	l := proxmoxtest.Launching(proxmoxtest.VM105, "")
	r := proxmoxtest.NewRawHost(t).On("DELETE "+l.Request.Path, proxmoxtest.Bare(596, "Connection timed out"))
	d := r.Host().Executors()[op.GuestDestroy]
	for range 2 {
		if _, err := proxmoxtest.Launch(t.Context(), d, l); err == nil || host.IsDefinite(err) {
			t.Errorf("got definite %v, %v, want an ambiguous error", host.IsDefinite(err), err)
		}
	}
	if got := r.Mutations(); len(got) != 1 {
		t.Errorf("mutations: got %q, want one", got)
	}
}

func TestLaunchGoesStraightToTheNode(t *testing.T) {
	front, node := proxmoxtest.NewRawHost(t), proxmoxtest.NewRawHost(t)
	l := proxmoxtest.Launching(proxmoxtest.VM105, "")
	node.On("DELETE "+l.Request.Path, proxmoxtest.Data(`"`+proxmoxtest.UPID105+`"`))
	h := proxmoxtest.NewHost(t, proxmox.Config{BaseURL: front.URL(), Nodes: map[string]string{"pve1": node.URL()}})
	if _, err := proxmoxtest.Launch(t.Context(), h.Executors()[op.GuestDestroy], l); err != nil {
		t.Error(err)
	}
	if got := front.Requests(); len(got) != 0 {
		t.Errorf("the front node got %q", got)
	}
}

// A launch without a quick connection fails before anything is sent, as its observation of the guest is old by then.
func TestLaunchDoesNotWaitForAConnection(t *testing.T) {
	slowtest.OnlyInCI(t)
	t.Parallel()
	ln, err := net.Listen("tcp", "127.0.0.1:0") // takes connections and never says a word
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = ln.Close() }()
	h := proxmoxtest.NewHost(t, proxmox.Config{BaseURL: "https://" + ln.Addr().String()})
	// Reads wait for 30 s. TestLaunchConnectsWhileLookIsFresh in package api checks the exact limit.
	began := time.Now()
	_, err = proxmoxtest.Launch(t.Context(), h.Executors()[op.GuestDestroy], proxmoxtest.Launching(proxmoxtest.VM105, ""))
	if took, most := time.Since(began), 20*time.Second; !host.IsDefinite(err) || took > most {
		t.Errorf("got %v after %s, want a definite error within %s", err, took, most)
	}
}
