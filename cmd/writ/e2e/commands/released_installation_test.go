//go:build slow || long

package commands

import (
	"bytes"
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/domain/clocktest"
)

// These tests continue the installations that testdata/released/record has recorded. That script says what each guest stands for.
// The bubble's clock goes on where the recording ended, so the archives don't age.

// inEachInstallation runs a test with the installation of each release that has one, from a release's number on.
func inEachInstallation(t *testing.T, from int, test func(t *testing.T, w *servicetest.World, release int)) {
	t.Helper()
	archives, err := filepath.Glob(filepath.Join("testdata", "released", "*", installationArchive))
	if err != nil || len(archives) == 0 {
		t.Fatalf("no released installation: %v", err)
	}

	for _, archive := range archives {
		release, err := strconv.Atoi(filepath.Base(filepath.Dir(archive)))
		must(t, err)
		if release < from {
			continue
		}
		t.Run(strconv.Itoa(release), func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) { test(t, openInstallation(t, archive), release) })
		})
	}
}

// From this release on, the recordings have the guests' own streams, and a backup.
const withGuestStreams = 18

// installed returns the path of a file from the archive.
func installed(w *servicetest.World, name string) string {
	return w.Path(filepath.Join("installation", name))
}

// A recordedCluster is the cluster as a recording has left it. It lacks the history of tasks.
type recordedCluster struct {
	At       time.Time
	Storages []pvesim.Storage
	Volumes  []pvesim.Volume
	Guests   []pvesim.Guest
	Traces   []struct {
		TokenID, Comment string
		Expire           int64
	}
}

// openInstallation returns a world with an archive's files and its cluster, a minute after the recording. The service isn't running.
func openInstallation(t *testing.T, archive string) *servicetest.World {
	t.Helper()
	options := pvesim.Options{Nodes: []string{"pve1", "pve2", "pve3"}, Release: "9.2"}
	w := servicetest.NewStockSite(t, options, pvesim.Listen{Plain: true})
	must(t, unpack(archive, w.Dir()))

	var cluster recordedCluster
	must(t, json.Unmarshal([]byte(read(t, installed(w, "cluster.json"))), &cluster))
	clocktest.Pass(time.Until(cluster.At))
	rebuildCluster(w, cluster)
	clocktest.Pass(time.Minute)

	recipient := bubbletest.Serve(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	must(t, os.WriteFile(installed(w, "recipient"), []byte(recipient.URL), 0o600))

	t.Setenv("WRIT_CONFIG", installed(w, config.FileName))
	t.Setenv("WRIT_TOKEN_FILE", installed(w, "desk.token"))
	t.Setenv("WRIT_HOST_PROXMOX_URL", w.Host)
	return w
}

func rebuildCluster(w *servicetest.World, cluster recordedCluster) {
	t, sim := w.T, w.Sim
	t.Helper()
	for _, s := range cluster.Storages {
		sim.AddStorage(s)
	}
	for _, v := range cluster.Volumes {
		must(t, sim.AddVolume(v))
	}
	for _, g := range cluster.Guests {
		added, err := sim.AddGuest(pvesim.Guest{Kind: g.Kind, VMID: g.VMID, Node: g.Node, Running: g.Running, Config: g.Config})
		must(t, err)
		if added.Digest != g.Digest {
			t.Fatalf("the simulator has changed guest %d: got %v, want %v", g.VMID, added.Config, g.Config)
		}
	}

	addToken := func(id string, token pvesim.Token) {
		_, err := sim.AddToken(id, token)
		must(t, err)
	}
	for user, token := range map[string]string{"writ@pve": "writ", "terraform@pve": "tf"} {
		sim.AddUser(user, "")
		sim.Grant("/", user, "Administrator", true)
		secret := "secret"
		if user == "writ@pve" {
			secret = strings.TrimSpace(read(t, installed(w, "proxmox-token-secret")))
		}
		addToken(user+"!"+token, pvesim.Token{Secret: secret})
	}

	simcluster.AddServiceUser(sim)
	sim.SetPassword(simcluster.ServiceUser, strings.TrimSpace(read(t, installed(w, "proxmox-password"))))
	for _, trace := range cluster.Traces {
		addToken(simcluster.ServiceUser+"!"+trace.TokenID, pvesim.Token{Comment: trace.Comment, Expire: trace.Expire, Privsep: true})
	}

	job := w.Call(w.Host, http.MethodPost, "/cluster/backup", "id=nightly&all=1&storage=local&schedule=daily&prune-backups=keep-last%3D1")
	if !strings.HasPrefix(job.Status, "200") {
		t.Fatalf("the backup job: %+v", job)
	}
	must(t, sim.Node("pve3", pvesim.NodeControl{Up: new(false)}))
}

// startInstallation starts the service, and points the commands at it.
func startInstallation(w *servicetest.World) {
	w.T.Helper()
	w.Load(os.Getenv("WRIT_CONFIG"),
		"WRIT_LISTEN=127.0.0.1:0", "WRIT_SERVE_PROXMOX_LISTEN=127.0.0.1:0", "WRIT_INSTANCE=next", "WRIT_HOST_PROXMOX_URL="+w.Host)
	w.Start()
	w.T.Setenv("WRIT_URL", w.Service.URL)
}

// stdoutOf runs a command that must succeed, and returns its standard output.
func stdoutOf(t *testing.T, args ...string) []byte {
	t.Helper()
	var out, errs bytes.Buffer
	if code := run(t.Context(), args, strings.NewReader(""), &out, &errs); code != 0 {
		t.Fatalf("writ %s: exit code %d\n%s%s", strings.Join(args, " "), code, out.Bytes(), errs.Bytes())
	}
	return out.Bytes()
}

func readLines[T any](t *testing.T, path string) (all []T) {
	t.Helper()
	for line := range strings.Lines(read(t, path)) {
		var v T
		must(t, json.Unmarshal([]byte(line), &v))
		all = append(all, v)
	}
	if len(all) == 0 {
		t.Fatalf("%s is empty", path)
	}
	return all
}

func TestReleasedInstallationKeepsItsAuditAndStories(t *testing.T) {
	type step struct {
		Event    string
		Position uint64
		At       string
	}
	type story struct {
		Nonce, State string
		Steps        []step
	}

	inEachInstallation(t, 0, func(t *testing.T, w *servicetest.World, _ int) {
		r := &released{dir: installed(w, "")}
		stdoutOf(t, "policy", "check", r.path("policy.yaml"))
		r.audit(t, "--store", r.path("ledger"))
		stdoutOf(t, "audit", "export", "--store", r.path("ledger"), "--out", r.path("export"))

		for _, was := range readLines[story](t, r.path("stories.ndjson")) {
			var is story
			must(t, json.Unmarshal(stdoutOf(t, "--json", "audit", "why", was.Nonce, "--export", r.path("export")), &is))

			// Later versions tell more steps.
			is.Steps = slices.DeleteFunc(is.Steps, func(s step) bool { return !slices.Contains(was.Steps, s) })
			if is.State != was.State || !reflect.DeepEqual(is.Steps, was.Steps) {
				t.Errorf("the story of %s: got %s and %v, want %s and %v", was.Nonce, is.State, is.Steps, was.State, was.Steps)
			}
		}
	})
}

// changingMembers are the members of answers that are texts for people, or that move on once a service leads again.
var changingMembers = []string{
	"as_of", "caught_up", "status", "wait", "why", "detail", "remark", "missing", "obstacles", "warnings", "runs_at", "expires_at",
}

// removeChangingMembers removes those members at every depth.
func removeChangingMembers(value any) {
	switch value := value.(type) {
	case map[string]any:
		for name, member := range value {
			if slices.Contains(changingMembers, name) {
				delete(value, name)
			}
			removeChangingMembers(member)
		}
	case []any:
		for _, element := range value {
			removeChangingMembers(element)
		}
	}
}

func TestReleasedInstallationGivesTheSameAnswers(t *testing.T) {
	// The first recording's release called a change done although it had only seen its task start.
	const correctedOutcome = "items.change.outcome: got started, want done"

	inEachInstallation(t, 0, func(t *testing.T, w *servicetest.World, release int) {
		r := &released{dir: installed(w, "")}
		must(t, os.Rename(r.path("desk.token"), r.path("ci.token")))
		startInstallation(w)

		for _, a := range readLines[answer](t, r.path("answers.ndjson")) {
			got := r.get(t, w.Service.URL+a.Path)
			for got["caught_up"] == false {
				got = r.get(t, w.Service.URL+a.Path)
			}

			removeChangingMembers(a.Answer)
			for name, was := range a.Answer {
				for _, lost := range keptInAnyRow(name, was, got[name]) {
					if lost != correctedOutcome || release >= withGuestStreams {
						t.Errorf("%s: %s", a.Path, lost)
					}
				}
			}
		}
	})
}

// keptInAnyRow is like kept, but looks for each row of a list in all of today's rows, because the service adds rows as it goes on.
func keptInAnyRow(at string, was, is any) (lost []string) {
	rows, _ := was.([]any)
	today, _ := is.([]any)
	if len(rows) == 0 || len(today) == 0 {
		return kept(at, was, is)
	}

	for _, row := range rows {
		var differences [][]string
		for _, other := range today {
			differences = append(differences, kept(at, row, other))
		}
		lost = append(lost, slices.MinFunc(differences, func(a, b []string) int { return len(a) - len(b) })...)
	}
	return lost
}

func TestReleasedRequestsHaveTheSameMembersAsNewOnes(t *testing.T) {
	show := func(t *testing.T, guest string) (r requests.OpRequest) {
		must(t, json.Unmarshal(stdoutOf(t, "--json", "requests", "show", guest), &r))
		return r
	}
	click := func(person string) ops.RequestOrigin {
		return ops.RequestOrigin{Kind: "click", Person: person, Button: "Remove"}
	}
	tool, other := ops.RequestOrigin{Kind: "tool"}, ops.RequestOrigin{Kind: "other"}

	inEachInstallation(t, 0, func(t *testing.T, w *servicetest.World, release int) {
		startInstallation(w)

		// 140 to 142 are requested now, in the same ways as 155, 151 and 152 were.
		for _, vmid := range []int{141, 142} {
			w.Sim.DestroyGuest(vmid)
			_, err := w.Sim.AddGuest(pvesim.Guest{VMID: vmid})
			must(t, err)
		}
		stdoutOf(t, "request", "--qemu", "140", "--reason", "ben clicked Remove in Proxmox VE")
		w.Call(w.Gateway, http.MethodDelete, "/nodes/pve1/qemu/141")
		fromPage, err := http.NewRequestWithContext(t.Context(), http.MethodDelete, w.Gateway+"/api2/json/nodes/pve1/qemu/142", nil)
		must(t, err)
		fromPage.Header.Set("Authorization", "PVEAPIToken=terraform@pve!tf=secret")
		fromPage.Header.Set("X-Requested-With", "XMLHttpRequest")
		w.Send(fromPage)
		clocktest.Pass(10 * time.Second)

		for guest, want := range map[string]ops.RequestOrigin{
			"150": click("ben"), "151": tool, "152": click("terraform@pve!tf"), "153": tool, "154": other, "155": click("ben"),
			"140": other, "141": tool, "142": click("terraform@pve!tf"),
		} {
			if got := show(t, guest).Origin; got != want {
				t.Errorf("guest %s: got the origin %+v, want %+v", guest, got, want)
			}
		}

		kinds := map[string]string{"114": "backups", "120": "offline-guests"}
		if release >= withGuestStreams {
			kinds["113"] = "pruning"
		}
		if release >= 20 {
			kinds["121"] = "refused-guests"
		}
		for guest, kind := range kinds {
			gaps := show(t, guest).Plan.Unknown
			if !slices.ContainsFunc(gaps, func(g ops.PlanGap) bool { return g.Kind == kind }) {
				t.Errorf("guest %s: got the gaps %+v, want one of the kind %s", guest, gaps, kind)
			}
		}

		// Subscribers get each event as it was stored, so only the new requests have the members.
		if n := bytes.Count(stdoutOf(t, "--json", "events", "tail", "--types", "RequestMade"), []byte(`"origin":`)); n != 3 {
			t.Errorf("%d events have an origin, want 3", n)
		}
	})
}

func wantGuests(w *servicetest.World, exist bool, vmids ...int) {
	w.T.Helper()
	for _, vmid := range vmids {
		if _, found := w.Sim.Guest(vmid); found != exist {
			w.T.Errorf("guest %d: exists %t, want %t\n%s", vmid, found, exist, stdoutOf(w.T, "events", "tail", "--streams", "guest-"+strconv.Itoa(vmid)))
		}
	}
}

// protectedBackups returns the guests that have a protected backup.
func protectedBackups(w *servicetest.World) (vmids []int) {
	for _, v := range w.Sim.Volumes() {
		if v.Protected {
			vmids = append(vmids, v.VMID)
		}
	}
	return slices.Sorted(slices.Values(vmids))
}

func TestReleasedInstallationFinishesItsWork(t *testing.T) {
	inEachInstallation(t, 0, func(t *testing.T, w *servicetest.World, release int) {
		startInstallation(w)
		clocktest.Pass(3 * time.Minute)

		// The plan of 113 only says that the jobs couldn't be read, and that of 114 that its backups couldn't be listed.
		if got, want := protectedBackups(w), []int{103, 104, 113, 114}; release >= withGuestStreams && !slices.Equal(got, want) {
			t.Errorf("guests %v have protected backups, want %v", got, want)
		}

		stdoutOf(t, "keep", "--qemu", "104")
		for _, guest := range []string{"105", "150"} {
			stdoutOf(t, "approve", guest, "--key", installed(w, "alice.key"), "--yes")
		}
		clocktest.Pass(15 * time.Minute)

		wantGuests(w, false, 102, 103, 105, 109, 113, 114, 150)
		if release >= 20 {
			wantGuests(w, false, 108, 119) // a volume was detached from one, and the other's first attempts were interrupted
		}
		wantGuests(w, true, 101, 104, 106, 107, 115, 140, 151, 152, 153, 154, 155)
		if g, _ := w.Sim.Guest(104); g.Protection || g.Description != "" || slices.Contains(protectedBackups(w), 104) {
			t.Errorf("guest 104 was kept, but it or its backup is still marked: %+v", g)
		}

		// Node pve3 is off, and its seven guests may use the disk of 120. The first recording's plan only names five.
		if release < withGuestStreams {
			shown := stdoutOf(t, "--json", "requests", "show", "120")
			if !bytes.Contains(shown, []byte(" qemu/305, qemu/306 on node pve3 can't be read")) {
				t.Errorf("guest 120 isn't held for just the guests that its plan lacks: %s", shown)
			}
		}
		wantGuests(w, release < withGuestStreams, 120)
		wantGuests(w, true, 121) // the later recordings requested it while the node was on

		must(t, w.Sim.Node("pve3", pvesim.NodeControl{Up: new(true)}))
		w.Call(w.Gateway, http.MethodDelete, "/nodes/pve1/qemu/201") // the tool's own guest, under its standing order
		clocktest.Pass(5 * time.Minute)
		wantGuests(w, false, 120, 201)
		wantGuests(w, release < withGuestStreams, 121)

		w.WantSound()
	})
}

func TestReleasedBackupRestoresWithLaterKeeps(t *testing.T) {
	inEachInstallation(t, withGuestStreams, func(t *testing.T, w *servicetest.World, _ int) {
		must(t, os.Mkdir(w.Path("new"), 0o700))
		t.Setenv("WRIT_CONFIG", w.Path(filepath.Join("new", config.FileName)))

		stdoutOf(t, "restore", installed(w, "backup.tar.gz"), "--url", w.Host, "--within", "none", "--yes")
		startInstallation(w)
		clocktest.Pass(time.Minute)

		// Only the host's traces have these keeps.
		carried := stdoutOf(t, "events", "tail", "--types", "KeepCarried")
		for _, stream := range []string{"guest-106", "guest-115"} {
			if !bytes.Contains(carried, []byte(stream)) {
				t.Errorf("%s has lost its keep:\n%s", stream, carried)
			}
		}
		stdoutOf(t, "audit", "verify", "--url", w.Service.URL)
	})
}
