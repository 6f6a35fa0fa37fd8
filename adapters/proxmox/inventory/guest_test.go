package inventory_test

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/golden"
)

// compareObserved compares with a file of testdata/observed.
func compareObserved(t *testing.T, file string, got any) {
	t.Helper()
	text, err := json.Marshal(got, json.Deterministic(true), jsontext.WithIndent("  "))
	if err != nil {
		t.Fatal(err)
	}
	golden.Compare(t, "testdata/observed/"+file, append(text, '\n'))
}

// listDisks puts the volumes of a file of testdata/observed on pve1.
func listDisks(t *testing.T, r *proxmoxtest.RawHost, name string, vmid int) {
	t.Helper()
	file, err := os.ReadFile("testdata/observed/" + name + ".json")
	if err != nil {
		t.Fatal(err)
	}
	var seen op.Observed
	if err := json.Unmarshal(file, &seen); err != nil {
		t.Fatal(err)
	}
	rows := make(map[string][]string)
	for _, volid := range seen.Volumes {
		storage, _, _ := strings.Cut(volid, ":")
		rows[storage] = append(rows[storage], fmt.Sprintf(`{"volid":%q,"content":"images","size":0}`, volid))
	}
	for storage, disks := range rows {
		r.On(fmt.Sprintf("GET /nodes/pve1/storage/%s/content?vmid=%d", storage, vmid), proxmoxtest.Data("["+strings.Join(disks, ",")+"]"))
		r.On(fmt.Sprintf("GET /nodes/pve2/storage/%s/content?vmid=%d", storage, vmid), proxmoxtest.Data("[]"))
	}
}

func TestObserve(t *testing.T) {
	cases := []struct {
		name            string
		target          op.Target
		config, current proxmoxtest.Answer
		status          proxmoxtest.Answer
	}{
		{
			"recorded-qemu-protected", proxmoxtest.Target(op.QEMU, 112), proxmoxtest.Recorded(t, "qemu-config-protected"),
			proxmoxtest.Recorded(t, "qemu-current-running"), proxmoxtest.Recorded(t, "cluster-status"),
		},
		{
			"recorded-qemu-locked", proxmoxtest.Target(op.QEMU, 113), proxmoxtest.Recorded(t, "qemu-config-locked"),
			proxmoxtest.Recorded(t, "qemu-current-locked"), proxmoxtest.Recorded(t, "cluster-status"),
		},
		{
			"recorded-qemu-destroyed", proxmoxtest.Target(op.QEMU, 116), proxmoxtest.Recorded(t, "qemu-config-destroyed"),
			proxmoxtest.Recorded(t, "qemu-current-locked"), proxmoxtest.Data(proxmoxtest.Standalone),
		},
		{
			"recorded-lxc", proxmoxtest.Target(op.LXC, 200), proxmoxtest.Recorded(t, "lxc-config"),
			proxmoxtest.Recorded(t, "lxc-current-running"), proxmoxtest.Recorded(t, "cluster-status"),
		},
		{
			"qemu-full", proxmoxtest.Target(op.QEMU, 107), proxmoxtest.Data(proxmoxtest.ConfigFile(t, "qemu-full")),
			proxmoxtest.Data(proxmoxtest.Managed), proxmoxtest.Data(proxmoxtest.NotQuorate),
		},
		{
			"qemu-bare", proxmoxtest.Target(op.QEMU, 107), proxmoxtest.Data(proxmoxtest.ConfigFile(t, "qemu-bare")),
			proxmoxtest.Data(proxmoxtest.Stopped), proxmoxtest.Data(proxmoxtest.Quorate),
		},
		{
			"lxc-full", proxmoxtest.Target(op.LXC, 107), proxmoxtest.Data(proxmoxtest.ConfigFile(t, "lxc-full")),
			proxmoxtest.Data(proxmoxtest.Stopped), proxmoxtest.Data(proxmoxtest.Quorate),
		},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			path := fmt.Sprintf("GET /nodes/pve1/%s/%d", c.target.Guest.Type, c.target.Guest.VMID)
			r := proxmoxtest.NewRawHost(t).On(path+"/config", c.config).On(path+"/status/current", c.current).
				On("GET /cluster/status", c.status).
				On("GET /cluster/replication", proxmoxtest.Data(`[]`)).
				On("GET /nodes/pve1/storage/local-lvm/content", proxmoxtest.Data(`[
					{"volid":"local-lvm:vm-107-disk-1","content":"rootdir","size":1,"vmid":107,"parent":null},
					{"volid":"local-lvm:vm-300-disk-0","content":"rootdir","size":1,"vmid":300,"parent":"vm-107-disk-1@__base__"}]`)).
				On("GET /nodes/pve1/storage/local-zfs/content", proxmoxtest.Data(`[]`)).
				On("GET /nodes/pve1/storage/local/content", proxmoxtest.Data(`[]`)).
				Alone("pve1", *c.target.Guest, c.config)
			listDisks(t, r, c.name, c.target.Guest.VMID)
			seen, err := r.Host().Executors()[op.GuestDestroy].Observe(t.Context(), proxmoxtest.LookingAt(c.target))
			if err != nil {
				t.Fatal(err)
			}
			compareObserved(t, c.name+".json", seen)
			if got := strings.Count(fmt.Sprint(r.Requests()), "/config "); got != 1 {
				t.Errorf("the configuration was read %d times, want once", got)
			}
		})
	}
}

// Malformed values cause errors, never zero values.
func TestObserveRefusesWhatItCannotRead(t *testing.T) {
	config := func(from, to string) proxmoxtest.Answer {
		return proxmoxtest.Data(strings.Replace(proxmoxtest.ConfigFile(t, "qemu-full"), from, to, 1))
	}
	cases := map[string]struct {
		request string
		answer  proxmoxtest.Answer
		text    string
	}{
		"no right": {
			proxmoxtest.Config107, proxmoxtest.Refusal(403, "Permission check failed (/vms/107, VM.Audit)"), "VM.Audit",
		},
		"configuration is null":       {proxmoxtest.Config107, proxmoxtest.Data("null"), "null"},
		"configuration is a list":     {proxmoxtest.Config107, proxmoxtest.Data("[]"), "can't be read"},
		"configuration has no digest": {proxmoxtest.Config107, config(`"digest"`, `"other"`), "digest"},
		"digest is not one":           {proxmoxtest.Config107, config(`"0123456789abcdef0123456789abcdef01234567"`, `"x"`), "digest"},
		"uuid is not one":             {proxmoxtest.Config107, config("5C6F0A7B", "x"), "uuid"},
		"vmgenid is not one":          {proxmoxtest.Config107, config("0B9E6A10", "x"), "vmgenid"},
		"ctime is not one":            {proxmoxtest.Config107, config("ctime=1751328000", "ctime=x"), "ctime"},
		"protection is not a flag":    {proxmoxtest.Config107, config(`"protection":1`, `"protection":"yes"`), "protection"},
		"a key twice":                 {proxmoxtest.Config107, config(`"cores"`, `"name":"web-2","cores"`), "duplicate"},
		"status is unknown": {
			proxmoxtest.Current107, proxmoxtest.Data(strings.Replace(proxmoxtest.Stopped, `"stopped"`, `"unknown"`, 1)),
			"neither running nor stopped",
		},
		"HA is not said": {proxmoxtest.Current107, proxmoxtest.Data(`{"status":"stopped"}`), "HA"},
		"status with no right": {
			proxmoxtest.Current107, proxmoxtest.Refusal(403, "Permission check failed (/vms/107, VM.Audit)"), "VM.Audit",
		},
		"cluster status with no right": {
			proxmoxtest.ClusterNow, proxmoxtest.Refusal(403, "Permission check failed (/, Sys.Audit)"), "Sys.Audit",
		},
		"cluster status without quorum": {
			proxmoxtest.ClusterNow, proxmoxtest.Data(strings.Replace(proxmoxtest.Quorate, `"quorate":1,`, "", 1)), "lacks",
		},
		"cluster status is empty": {proxmoxtest.ClusterNow, proxmoxtest.Data("[]"), "0 clusters and 0 nodes"},
		"cluster status page":     {proxmoxtest.ClusterNow, proxmoxtest.Body(200, "OK", "text/html", proxmoxtest.Page), "not JSON"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewRawHost(t).On(proxmoxtest.Config107,
				proxmoxtest.Data(proxmoxtest.ConfigFile(t, "qemu-full"))).On(proxmoxtest.Current107, proxmoxtest.Data(proxmoxtest.Stopped)).
				On(proxmoxtest.ClusterNow, proxmoxtest.Data(proxmoxtest.Quorate)).On(c.request, c.answer)
			seen, err := r.Host().Executors()[op.GuestDestroy].Observe(t.Context(), proxmoxtest.LookingAt(proxmoxtest.Target(op.QEMU, 107)))
			if err == nil || !strings.Contains(err.Error(), c.text) {
				t.Errorf("got %v, %v, want an error with %q", seen, err, c.text)
			}
		})
	}
}

// A guest may have moved. Only a quorate node can say that it doesn't exist.
func TestLocate(t *testing.T) {
	there := proxmoxtest.Data(proxmoxtest.ConfigFile(t, "qemu-full"))
	const moved = "GET /nodes/pve2/qemu/107/config"
	type script map[string]proxmoxtest.Answer
	cases := []struct {
		name   string
		script script
		found  bool
		node   string
		text   string // of an error; empty if none
	}{
		{
			"migrated", script{
				proxmoxtest.Config107: proxmoxtest.Missing107,
				proxmoxtest.Resources: proxmoxtest.Data("[" + proxmoxtest.Row("qemu", 107, "pve2") + "]"), moved: there,
			}, true, "pve2", "",
		},
		{
			"hinted node down, guest elsewhere", script{
				proxmoxtest.Config107: proxmoxtest.Bare(595, "No route to host"),
				proxmoxtest.Resources: proxmoxtest.Data("[" + proxmoxtest.Row("qemu", 107, "pve2") + "]"), moved: there,
			}, true, "pve2", "",
		},
		{
			"hinted node unknown", script{
				proxmoxtest.Config107: proxmoxtest.Refusal(500, "hostname lookup 'pve1' failed - x"),
				proxmoxtest.Resources: proxmoxtest.Data("[" + proxmoxtest.Row("qemu", 107, "pve2") + "]"), moved: there,
			}, true, "pve2", "",
		},
		{
			"hinted node down, guest there", script{
				proxmoxtest.Config107: proxmoxtest.Bare(595, "No route to host"),
				proxmoxtest.Resources: proxmoxtest.Data("[" + proxmoxtest.Row("qemu", 107, "pve1") + "]"),
			}, false, "", "595",
		},
		{
			"on the move", script{
				proxmoxtest.Config107: proxmoxtest.Missing107,
				proxmoxtest.Resources: proxmoxtest.Data("[" + proxmoxtest.Row("qemu", 107, "pve1") + "]"),
			}, false, "", "try again",
		},
		{
			"gone", script{
				proxmoxtest.Config107: proxmoxtest.Missing107,
				proxmoxtest.Resources: proxmoxtest.Data("[" + proxmoxtest.Row("qemu", 108, "pve1") + "]"),
				proxmoxtest.NextID107: proxmoxtest.Free107,
			}, false, "", "",
		},
		{
			"gone, answered as a number", script{
				proxmoxtest.Config107: proxmoxtest.Missing107, proxmoxtest.Resources: proxmoxtest.Data("[]"),
				proxmoxtest.NextID107: proxmoxtest.Data("107"),
			}, false, "", "",
		},
		{
			"gone, without quorum", script{
				proxmoxtest.Config107: proxmoxtest.Missing107, proxmoxtest.Resources: proxmoxtest.Data("[]"),
				proxmoxtest.NextID107: proxmoxtest.Free107, proxmoxtest.ClusterNow: proxmoxtest.Data(proxmoxtest.NotQuorate),
			}, false, "", "has no quorum",
		},
		{
			"gone, quorum lost meanwhile", script{
				proxmoxtest.Config107: proxmoxtest.Missing107, proxmoxtest.Resources: proxmoxtest.Data("[]"),
				proxmoxtest.NextID107: proxmoxtest.Free107,
				proxmoxtest.QuorumNow: proxmoxtest.LiveQuorum(false),
			}, false, "", "has no quorum",
		},
		{
			"gone, quorum only just back", script{
				proxmoxtest.Config107: proxmoxtest.Missing107, proxmoxtest.Resources: proxmoxtest.Data("[]"),
				proxmoxtest.NextID107:  proxmoxtest.Free107,
				proxmoxtest.ClusterNow: proxmoxtest.Sequence(proxmoxtest.Data(proxmoxtest.NotQuorate), proxmoxtest.Data(proxmoxtest.Quorate)),
			}, false, "", "has no quorum",
		},
		{
			"hidden", script{
				proxmoxtest.Config107: proxmoxtest.Missing107, proxmoxtest.Resources: proxmoxtest.Data("[]"),
				proxmoxtest.NextID107: proxmoxtest.Taken107,
			}, false, "", "VM.Audit on /vms/107",
		},
		{
			"probe answers for another VMID", script{
				proxmoxtest.Config107: proxmoxtest.Missing107, proxmoxtest.Resources: proxmoxtest.Data("[]"),
				proxmoxtest.NextID107: proxmoxtest.Data(`"108"`),
			}, false, "", "108",
		},
		{
			"probe fails", script{
				proxmoxtest.Config107: proxmoxtest.Missing107, proxmoxtest.Resources: proxmoxtest.Data("[]"),
				proxmoxtest.NextID107: proxmoxtest.Bare(596, "Connection timed out"),
			}, false, "", "596",
		},
		{
			"a container has the VMID", script{
				proxmoxtest.Config107: proxmoxtest.Missing107,
				proxmoxtest.Resources: proxmoxtest.Data("[" + proxmoxtest.Row("lxc", 107, "pve1") + "]"),
				proxmoxtest.NextID107: proxmoxtest.Taken107,
			}, false, "", "",
		},
		{
			"a container has the VMID, without quorum", script{
				proxmoxtest.Config107: proxmoxtest.Missing107,
				proxmoxtest.Resources: proxmoxtest.Data("[" + proxmoxtest.Row("lxc", 107, "pve1") + "]"),
				proxmoxtest.NextID107: proxmoxtest.Taken107, proxmoxtest.ClusterNow: proxmoxtest.Data(proxmoxtest.NotQuorate),
			}, false, "", "try again",
		},
		{
			"a container had the VMID", script{
				proxmoxtest.Config107: proxmoxtest.Missing107,
				proxmoxtest.Resources: proxmoxtest.Data("[" + proxmoxtest.Row("lxc", 107, "pve1") + "]"),
				proxmoxtest.NextID107: proxmoxtest.Free107,
			}, false, "", "try again",
		},
		{
			"no right", script{
				proxmoxtest.Config107: proxmoxtest.Refusal(403, "Permission check failed (/vms/107, VM.Audit)"),
			}, false, "", "403",
		},
		{"another text", script{proxmoxtest.Config107: proxmoxtest.Refusal(500, "unable to read config")}, false, "", "unable to read"},
		{
			"resources name no node", script{
				proxmoxtest.Config107: proxmoxtest.Missing107,
				proxmoxtest.Resources: proxmoxtest.Data("[" + proxmoxtest.Row("qemu", 107, "../x") + "]"),
			}, false, "", "not a node name",
		},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			r := proxmoxtest.NewRawHost(t).On(proxmoxtest.ClusterNow, proxmoxtest.Data(proxmoxtest.Quorate))
			if c.found {
				r.Alone(c.node, op.Guest{Type: op.QEMU, VMID: 107}, there)
			}
			for request, a := range c.script {
				r.On(request, a)
			}
			facts, err := r.Host().Facts(t.Context(), proxmoxtest.Target(op.QEMU, 107))
			if (err != nil) != (c.text != "") || (err != nil && !strings.Contains(err.Error(), c.text)) {
				t.Fatalf("got %v, want an error with %q", err, c.text)
			}
			if facts.Found != c.found || facts.Node != c.node {
				t.Errorf("got found %v on %q, want %v on %q", facts.Found, facts.Node, c.found, c.node)
			}
		})
	}
}

func TestObserveNoGuest(t *testing.T) {
	r := proxmoxtest.NewRawHost(t).On(proxmoxtest.Config107, proxmoxtest.Missing107).On(proxmoxtest.Resources,
		proxmoxtest.Data("[]")).On(proxmoxtest.NextID107, proxmoxtest.Free107).On(proxmoxtest.ClusterNow,
		proxmoxtest.Data(proxmoxtest.Quorate))
	seen, err := r.Host().Executors()[op.GuestDestroy].Observe(t.Context(), proxmoxtest.LookingAt(proxmoxtest.Target(op.QEMU, 107)))
	if err != nil || seen.Found || !seen.Quorate {
		t.Errorf("got %+v, %v, want not found by a quorate cluster", seen, err)
	}
}

func TestFacts(t *testing.T) {
	inPool := strings.Replace(proxmoxtest.Row("qemu", 107, "pve1"), `"name"`, `"pool":"team/a","name"`, 1)
	const pools = "GET /pools?poolid=team%2Fa"
	r := proxmoxtest.NewRawHost(t).Alone("pve1", op.Guest{Type: op.QEMU, VMID: 107},
		proxmoxtest.Data(proxmoxtest.ConfigFile(t, "qemu-full"))).
		On(proxmoxtest.Config107, proxmoxtest.Data(proxmoxtest.ConfigFile(t,
			"qemu-full"))).On(proxmoxtest.ClusterNow, proxmoxtest.Data(proxmoxtest.Quorate)).
		On(proxmoxtest.Resources, proxmoxtest.Data("["+inPool+"]")).
		On(pools, proxmoxtest.Data(`[{"poolid":"team/a","members":[{"type":"storage","id":"storage/pve1/x"},{"type":"qemu","vmid":107,"node":"pve1"}]}]`))
	h := r.Host()
	facts, err := h.Facts(t.Context(), proxmoxtest.Target(op.QEMU, 107))
	if err != nil {
		t.Fatal(err)
	}
	compareObserved(t, "facts.json", facts)

	r.On(pools, proxmoxtest.Data(`[{"poolid":"team/b","members":[{"type":"qemu","vmid":107,"node":"pve1"}]}]`))
	if facts, err := h.Facts(t.Context(), proxmoxtest.Target(op.QEMU, 107)); err == nil {
		t.Errorf("the list of another pool: got %+v and no error", facts)
	}
	r.On(pools, proxmoxtest.Data(`[{"poolid":"team/a","members":[{"type":"lxc","vmid":107,"node":"pve1"}]}]`))
	if facts, err := h.Facts(t.Context(), proxmoxtest.Target(op.QEMU, 107)); err == nil {
		t.Errorf("a pool that does not list the guest: got %+v and no error", facts)
	}
	r.On(proxmoxtest.Resources, proxmoxtest.Data("["+proxmoxtest.Row("qemu", 107, "pve1")+"]"))
	if facts, err := h.Facts(t.Context(), proxmoxtest.Target(op.QEMU, 107)); err != nil || facts.Pool != "" {
		t.Errorf("no pool: got %+v, %v", facts, err)
	}
}

func TestFactsOfANode(t *testing.T) {
	r := proxmoxtest.NewRawHost(t).On(proxmoxtest.ClusterNow, proxmoxtest.Data(proxmoxtest.Quorate))
	r.On(proxmoxtest.Resources, proxmoxtest.Data("["+proxmoxtest.Row("qemu", 107, "pve2")+","+proxmoxtest.Row("qemu", 108, "pve1")+"]"))
	h := r.Host()
	if facts, err := h.Facts(t.Context(), op.Target{Node: "pve2"}); err != nil || !facts.Found || facts.Node != "pve2" ||
		!slices.Equal(facts.Guests, []int{107}) {
		t.Errorf("a node of the cluster: got %+v, %v", facts, err)
	}
	if facts, err := h.Facts(t.Context(), op.Target{Node: "pve9"}); err != nil || facts.Found {
		t.Errorf("no node of the cluster: got %+v, %v", facts, err)
	}
}

func TestFindGuest(t *testing.T) {
	r := proxmoxtest.NewRawHost(t).On(proxmoxtest.Resources, proxmoxtest.Data("["+proxmoxtest.Row("lxc", 107, "pve2")+"]"))
	got, found, err := r.Host().FindGuest(t.Context(), 107)
	if want := (op.Target{Node: "pve2", Guest: &op.Guest{Type: op.LXC, VMID: 107}}); err != nil || !found || !got.Equal(want) {
		t.Errorf("got %s, %v, %v, want %s", got, found, err, want)
	}
	if _, found, err := r.Host().FindGuest(t.Context(), 108); err != nil || found {
		t.Errorf("no such guest: got %v, %v", found, err)
	}
}

func TestVersion(t *testing.T) {
	r := proxmoxtest.NewRawHost(t).On("GET /version", proxmoxtest.Data(`{"release":"9.2","version":"9.2.11","repoid":"14a22df35955d97d"}`))
	if v, err := r.Host().Version(t.Context()); err != nil || v.Version != "9.2.11" || v.Release != "9.2" {
		t.Errorf("got %+v, %v, want 9.2.11 of 9.2", v, err)
	}
	r.On("GET /version", proxmoxtest.Data(`{}`))
	if v, err := r.Host().Version(t.Context()); err == nil {
		t.Errorf("an answer without version: got %+v and no error", v)
	}
}

func TestRequest(t *testing.T) {
	yes, no := true, false
	seen := proxmoxtest.CT201
	seen.Node = "pve2"
	d := proxmoxtest.NewRawHost(t).Host().Executors()[op.GuestDestroy]
	intent := op.Intent{Class: op.GuestDestroy, Target: proxmoxtest.Target(op.LXC, 201)}
	for _, c := range []struct {
		params op.Params
		query  string
	}{
		{op.Params{}, ""},
		{op.Params{Purge: &yes}, "purge=1"},
		{op.Params{Purge: &no, Force: &yes}, "force=1&purge=0"},
	} {
		intent.Params = c.params
		req, cred, err := d.Request(host.Attempt{Number: 1, Intent: intent}, seen)
		want := op.Request{Method: "DELETE", Path: "/nodes/pve2/lxc/201", Query: c.query}
		if err != nil || req != want || cred != proxmoxtest.Token {
			t.Errorf("got %+v, %s, %v, want %+v", req, cred, err, want)
		}
	}
	for name, c := range map[string]struct {
		class op.Class
		seen  op.Observed
	}{
		"not found":     {op.GuestDestroy, op.Observed{}},
		"another guest": {op.GuestDestroy, proxmoxtest.VM105},
		"another class": {op.GuestStop, seen},
		"no node name":  {op.GuestDestroy, op.Observed{Found: true, Node: "a/b", Type: op.LXC, VMID: 201}},
	} {
		req, _, err := d.Request(host.Attempt{
			Number: 1, Intent: op.Intent{Class: c.class, Target: proxmoxtest.Target(op.LXC, 201)},
		}, c.seen)
		if err == nil {
			t.Errorf("%s: got %+v and no error", name, req)
		}
	}
}

// No configuration causes a panic, malformed values, or volumes of other guests.
func FuzzParseConfig(f *testing.F) {
	for _, name := range []string{"qemu-full", "qemu-bare", "lxc-full"} {
		f.Add([]byte(proxmoxtest.ConfigFile(f, name)), name != "lxc-full")
	}
	mac := regexp.MustCompile(`^[0-9A-F]{2}(:[0-9A-F]{2}){5}$`)
	f.Fuzz(func(t *testing.T, conf []byte, machine bool) {
		g := op.Guest{Type: op.LXC, VMID: 107}
		if machine {
			g.Type = op.QEMU
		}
		reply, err := api.ParseReply([]byte(`{"data":` + string(conf) + `}`))
		if err != nil {
			return
		}
		parsed, err := inventory.ParseGuestConfig("pve1", g, reply)
		if err != nil {
			return
		}
		seen := parsed.Seen
		for _, m := range seen.MACs {
			if !mac.MatchString(m) {
				t.Errorf("MAC: got %q", m)
			}
		}
		for _, v := range seen.Volumes {
			if !strings.Contains(v, ":") || !strings.Contains(v, "107") {
				t.Errorf("volume: got %q, want one of guest 107", v)
			}
		}
		if !seen.Found || seen.Digest == "" {
			t.Errorf("got %+v, want a digest", seen)
		}
		// It must be possible to put on record what was observed.
		if _, err := op.Marshal(seen); err != nil {
			t.Errorf("marshal %+v: %v", seen, err)
		}
	})
}

var _ host.Host = (*proxmox.Host)(nil)
