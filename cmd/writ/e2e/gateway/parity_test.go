//go:build slow || long

package gateway

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/op"
)

// TestApprovedCallDoesWhatTheHostDoes plays each call that becomes an op on two equal clusters: directly, and through the gateway
// with every approval given and the wait over. The gateway must never take more than the host. Where the results differ in
// any other way, a row of refusals must give the reason.
func TestApprovedCallDoesWhatTheHostDoes(t *testing.T) {
	schema := readSchema(t)
	var total tally
	var all sync.WaitGroup
	turns := make(chan struct{}, 16) // most of the time goes into waiting
	scenes := parityScenes()
	for _, s := range scenes {
		turns <- struct{}{}
		all.Go(func() {
			defer func() { <-turns }()
			t.Run(s.String(), func(t *testing.T) { s.playAll(t, s.forms(schema), &total) })
		})
	}
	all.Wait()
	t.Logf("%d plays: the host acted in %d, and the gateway did the same in %d of those", total.plays, total.hostActed, total.same)
	for _, r := range refusals {
		if r.example == "" && total.scenes == len(scenes) && !total.used[r.call] && !r.isInVerdicts(t) {
			t.Errorf("no play needs the row %q: remove it, and update the manual with -update", r.call)
		}
	}
}

// A tally counts the plays of all scenes.
type tally struct {
	mu                             sync.Mutex
	scenes, plays, hostActed, same int
	used                           map[string]bool // rows of refusals
}

func (c *tally) update(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.used == nil {
		c.used = map[string]bool{}
	}
	change()
}

// playAll plays a scene's call with each form. A cluster is used again as long as no play has changed it.
func (s scene) playAll(t *testing.T, forms []string, total *tally) {
	t.Helper()
	var direct, guarded *stage
	acted, asked := false, false
	for _, form := range forms {
		if direct == nil {
			direct = s.newStage(t)
		}
		if guarded == nil {
			guarded = s.newStage(t)
			guarded.Start()
			guarded.Call(guarded.Gateway, "GET", guarded.fill("{guest}/config")) // as tools do
		}
		if !maps.Equal(direct.before, guarded.before) {
			t.Fatalf("the clusters differ from the start: %q and %q",
				direct.before.without(guarded.before), guarded.before.without(direct.before))
		}
		p := play{scene: s, form: form, host: direct.play(direct.Host, form), gateway: guarded.play(guarded.Gateway, form)}
		p.judge(t, total)
		asked = asked || len(guarded.approved) > 0
		if p.host.acted() {
			direct, acted = nil, true
		}
		if p.gateway.acted() || len(guarded.approved) > 0 {
			guarded.stop()
			guarded = nil
		}
	}
	if !acted && s.state.name == plain {
		t.Error("the host never acted, so this call proves nothing")
	}
	if !asked && s.call.asks && s.state.name == plain {
		t.Error("the call never became an op, so it proves nothing")
	}
	total.update(func() { total.scenes++ })
}

// A play is one call on both clusters.
type play struct {
	scene

	form          string
	host, gateway outcome
}

// An outcome is what a call has answered and changed.
type outcome struct {
	said       string
	took, made facts
}

func (o outcome) acted() bool { return len(o.took)+len(o.made) > 0 }

// ownFlag matches advice that only helps in writ's own commands.
var ownFlag = regexp.MustCompile(`writ( [a-z]+)+ --|(?i:with|add) --[a-z]|sign with(out)? [a-z_]+($|[,;])`)

func (p play) judge(t *testing.T, total *tally) {
	t.Helper()
	story := fmt.Sprintf("with %q\nthe host said: %s\nthe gateway said: %s", p.form, p.host.said, p.gateway.said)
	if ownFlag.MatchString(p.gateway.said) && !p.gateway.acted() {
		t.Errorf("the refusal advises a flag of writ's own commands, %s", story)
	}
	if more := p.gateway.took.without(p.host.took); len(more) > 0 {
		t.Errorf("THE GATEWAY TOOK MORE: %q, %s", more, story)
		return
	}
	differences := p.differences()
	row := slices.IndexFunc(refusals, func(r refusal) bool { return r.explains(p) })
	if len(differences) > 0 && row < 0 {
		t.Errorf("no row of refusals explains %q, %s", differences[:min(len(differences), 8)], story)
	}
	total.update(func() {
		total.plays++
		switch {
		case len(differences) > 0 && row >= 0:
			total.used[refusals[row].call] = true
		case len(differences) == 0 && p.host.acted():
			total.same++
		}
		if p.host.acted() {
			total.hostActed++
		}
	})
}

// differences returns what the gateway has done less or otherwise.
func (p play) differences() (all []string) {
	for prefix, some := range map[string][]string{
		"left ":      p.host.took.without(p.gateway.took),
		"lacks ":     p.host.made.without(p.gateway.made),
		"also made ": p.gateway.made.without(p.host.made),
	} {
		for _, fact := range some {
			all = append(all, prefix+fact)
		}
	}
	slices.Sort(all)
	return all
}

// A stage is a cluster that is set up for a scene.
type stage struct {
	*servicetest.World

	scene    scene
	archive  string // the guest's older backup
	before   facts
	effects  int // how many the setup has had
	approved map[op.Nonce]bool
}

func (s *stage) stop() {
	sitetest.Stop(s.T, s.Service)
	s.Service = nil
}

// play sends the scene's call, and follows it to its end.
func (s *stage) play(at, form string) outcome {
	s.T.Helper()
	a := s.sendCall(at, form)
	if strings.Contains(a.Status, "waits for approval") {
		s.Until("the approval", func() bool { s.signAll(); return len(s.approved) > 0 })
		a = s.sendCall(at, form)
	}
	o := outcome{said: a.Status}
	if strings.HasSuffix(a.Status, "verification failed.") {
		o.said += fmt.Sprint(" ", a.Errors)
	}
	if upid := a.Text(); strings.HasPrefix(upid, "UPID:") {
		o.said += s.follow(at, upid)
	}
	if s.scene.call.stopsLater && a.Status == "200 OK" {
		s.Until("the stop", func() bool { return !isRunning(s.World, 300) })
	}
	after := s.facts()
	o.took, o.made = setOf(s.before.without(after)), setOf(after.without(s.before))
	for i, c := range s.Sim.NodeCommands() { // a shell or a reboot can take anything
		o.took.add("command %d %s by %s", i, c.Path, c.Auth)
		for name, value := range c.Params {
			o.took.add("command %d %s=%s", i, name, value)
		}
	}
	for _, e := range s.Sim.EffectsAfter(s.effects) {
		kind := e.Kind
		switch kind { //nolint:exhaustive // the others are compared as they are
		case cluster.GuestSetAside:
			continue
		case cluster.VolumeDeleted, cluster.BackupDeleted: // it doesn't matter through which call a volume goes
			kind = cluster.VolumeFreed
		}
		into := o.took
		if kind.Harmless() {
			into = o.made
		}
		if e.Volume != "" {
			e.VMID = 0
		}
		into.add("effect %s %d %s %s %s", kind, e.VMID, e.Volume, e.Snapshot, e.Device)
	}
	return o
}

// sendCall sends the scene's call as a tool, or as its person.
func (s *stage) sendCall(at, form string) sitetest.Answer {
	s.T.Helper()
	method, path, _ := strings.Cut(s.scene.call.row, " ")
	return s.request(at, method, s.fill(path)+"?"+s.fill(form))
}

func (s *stage) request(at, method, path string) sitetest.Answer {
	s.T.Helper()
	r, err := http.NewRequestWithContext(s.T.Context(), method, at+"/api2/json"+path, nil)
	if err != nil {
		s.T.Fatal(err)
	}
	if s.scene.call.by != "" {
		ticket, csrf := s.Sim.Ticket(s.scene.call.by)
		r.Header.Set("Cookie", "PVEAuthCookie="+url.QueryEscape(ticket))
		r.Header.Set("CSRFPreventionToken", csrf)
	} else {
		r.Header.Set("Authorization", "PVEAPIToken=terraform@pve!tf=secret")
	}
	if s.scene.call.inBrowser {
		r.Header.Set("Sec-Fetch-Site", "same-origin")
	}
	return s.Send(r)
}

// signAll approves every request that is new, and reports whether any is still open.
func (s *stage) signAll() (open bool) {
	s.T.Helper()
	s.AwaitListed()
	for _, r := range s.Requests() {
		if !s.approved[r.Nonce] {
			s.approved[r.Nonce] = true
			s.Sign(r)
		}
		open = true
	}
	return open
}

// follow waits until a task and all ops behind it have ended. It returns the task's log, and how the ops failed.
func (s *stage) follow(at, upid string) (said string) {
	s.T.Helper()
	task := "/nodes/" + strings.Split(upid, ":")[1] + "/tasks/" + upid
	s.Until("the end of "+upid, func() bool {
		ended := !strings.Contains(string(s.request(at, "GET", task+"/status").Data), `"status":"running"`)
		if at == s.Gateway {
			s.signAll()
		}
		return ended
	})
	if at == s.Gateway && s.signAll() { // the guest waits in the recycle bin
		s.Until("the end of the wait", func() bool { return s.pause() && !s.signAll() })
	}
	for n := range s.approved {
		said += " " + s.Service.Engine.Wait(s.T.Context(), n).Detail
	}
	var lines []struct{ T string }
	if err := json.Unmarshal(s.request(at, "GET", task+"/log").Data, &lines); err != nil {
		s.T.Fatal(err)
	}
	for _, line := range lines {
		said += " | " + line.T
	}
	return said
}

// pause keeps a long wait from using the processor.
func (s *stage) pause() bool { return clock.System{}.Wait(s.T.Context(), 100*time.Millisecond) == nil }

// facts are sentences that are true of a cluster.
type facts map[string]bool

// What differs between two equal clusters. The setup's own identities and backups are fixed, and don't match.
var (
	randomID  = regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[0-9a-f]{4}-[0-9a-f]{12}|BC:24:11(:[0-9A-F]{2}){3}`)
	backupDay = regexp.MustCompile(`(2020_\d\d_\d\d)-\d\d_\d\d_\d\d|\d{4}_\d\d_\d\d-\d\d_\d\d_\d\d`)
)

func (f facts) add(format string, args ...any) {
	fact := randomID.ReplaceAllString(fmt.Sprintf(format, args...), "(new)")
	f[strings.Join(strings.Fields(backupDay.ReplaceAllString(fact, "($1)")), " ")] = true
}

func (f facts) without(others facts) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(f)), func(fact string) bool { return others[fact] })
}

func setOf(all []string) facts {
	f := facts{}
	for _, fact := range all {
		f[fact] = true
	}
	return f
}

// facts returns everything that a call can take from the cluster, or add to it.
func (s *stage) facts() facts {
	s.T.Helper()
	f := facts{}
	for _, g := range s.Sim.Guests() {
		f.add("guest %d on %s", g.VMID, g.Node)
		for what, value := range map[string]string{"in HA as": g.HA, "in pool": g.Pool} {
			if value != "" {
				f.add("guest %d %s %s", g.VMID, what, value)
			}
		}
		if g.Running {
			f.add("guest %d running", g.VMID)
		}
		for key, value := range g.Config {
			if key != "meta" { // it has times and a random uid
				f.add("guest %d %s=%s", g.VMID, key, value)
			}
		}
		for _, name := range g.Snapshots {
			f.add("guest %d snapshot %s", g.VMID, name)
		}
	}
	for _, v := range s.Sim.Volumes() {
		f.add("volume %s on %s", v.VolID, v.Node)
		if v.Protected {
			f.add("volume %s protected", v.VolID)
		}
		for _, name := range s.Sim.VolumeSnapshots(v.Node, v.VolID) {
			f.add("volume %s snapshot %s", v.VolID, name)
		}
	}
	for _, p := range s.Sim.DiskPools() {
		f.add("pool %+v", p)
	}
	for _, d := range s.Sim.Disks() {
		f.add("disk %+v", d)
	}
	for key, value := range s.Sim.CephPool("rbd") {
		f.add("Ceph pool %s=%s", key, value)
	}
	for line := range strings.Lines(s.Sim.UserConfig()) {
		if strings.HasPrefix(line, "pool:") {
			f.add("%s", line)
		}
	}
	s.addSettings(f)
	return f
}

// addSettings adds the jobs, storages and options of the cluster.
func (s *stage) addSettings(f facts) {
	s.T.Helper()
	idKeys := map[string]string{"/cluster/backup": "id", "/cluster/replication": "id", "/storage": "storage", "/cluster/options": ""}
	for path, idKey := range idKeys {
		data := s.Call(s.Host, "GET", path).Data
		if idKey == "" {
			data = slices.Concat([]byte("["), data, []byte("]"))
		}
		var rows []map[string]any
		if err := json.Unmarshal(data, &rows); err != nil {
			s.T.Fatalf("%s: %v", path, err)
		}
		for _, row := range rows {
			for key, value := range row {
				if list, isText := value.(string); isText { // the host lists content types in any order
					value = slices.Sorted(strings.SplitSeq(list, ","))
				}
				if key != "digest" && key != "next-run" {
					f.add("%s %v %s=%v", path, row[idKey], key, value)
				}
			}
		}
	}
}
