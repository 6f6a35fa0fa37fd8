//go:build slow || long

package browser

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-json-experiment/json"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/approvals"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/internal/golden"
)

// TestWhatApproversRead keeps the whole text of a request, in the terminal, the notice and the page, for each class and topic. A test
// that looks for a sentence can't notice an untrue one beside it. So when a file changes, read it: every sentence must be true of the
// click, and of the cluster that furnish makes.
func TestWhatApproversRead(t *testing.T) {
	s := startSiteWith(t, func(s *site) []string {
		return []string{
			"WRIT_SERVE_PROXMOX_LISTEN=127.0.0.1:0", "WRIT_HOST_PROXMOX_USER=" + simcluster.ServiceUser,
			"WRIT_HOST_PROXMOX_PASSWORD_FILE=" + writtest.File(t, "password", simcluster.AddServiceUser(s.Sim)+"\n"),
		}
	}, policyForEverything())
	reader := newPerson(t, s.url)
	reader.open("/")
	s.people = append(s.people, reader)
	unseen := make(map[string]bool)
	for _, c := range op.Orderable() {
		unseen[string(c)] = !c.Benign()
	}
	for _, topic := range class.Topics() {
		unseen[string(topic)] = true
	}
	for _, c := range s.furnish() {
		s.part(c.name, func(t *testing.T) {
			r := s.requestBy(c)
			h, err := request.Load(t.Context(), s.Service.Store, op.Nonce(r.Nonce))
			s.must(err)
			call, _ := h.Order.Params.ParseCall()
			unseen[string(h.Order.Class)], unseen[string(call.Topic)] = false, false
			n := notice.OfRequest(request.Request{
				Status: r.Status, Nonce: h.Made.Nonce, State: h.State, RequestedBy: r.RequestedBy, AskedBy: r.AskedBy, Origin: h.Made.Origin,
				Plan: h.Made.Plan, MaySign: r.MaySign, Needed: r.Needed, ExpiresAt: r.ExpiresAt,
			}, h.Order)
			text := fmt.Sprintf("%s: %s %s\n\n== Terminal\n%s\n== Notice\n%s\n%s\n\n== Page\n%s\n",
				c.login(), c.call, c.form, s.run("requests", "show", r.Nonce), n.Title, n.Text, reader.readsRequest(r))
			golden.Compare(t, "testdata/approvers/"+c.name+".txt", withoutWhatVaries(text))
			reader.opensViews("", "bin", "request/"+r.Nonce, "together/"+r.Nonce)
			s.run("decline", r.Nonce, "--reason", "read")
			reader.opensViews("op/"+r.Nonce, "request/"+r.Nonce, "settle/"+r.Nonce)
		})
	}
	reader.opensViews("", "ops", "guest/100", "guest/110", "guest/111", "guest/112", "record", "freeze", "people", "you", "ask")
	for i := range get[int](reader, `document.querySelector('[name=class]').length`) {
		get[bool](reader, fmt.Sprintf(`(s => (s.selectedIndex = %d, s.dispatchEvent(new Event('change', {bubbles: true}))))(document.querySelector('[name=class]'))`, i))
		reader.seesNoMissingValue("ask")
	}
	for name, lacksFile := range unseen {
		if lacksFile {
			t.Errorf("%s: add a click to furnish, and read what approvers get", name)
		}
	}
}

// opensViews opens each view, and checks its text.
func (p *person) opensViews(views ...string) {
	p.t.Helper()
	for _, view := range views {
		get[string](p, `document.querySelector('main h1')?.remove(), location.hash = '#/`+view+`'`)
		p.until("shows #/"+view, `() => document.querySelector('main h1') !== null`)
		p.seesNoMissingValue(view)
	}
}

var missingValue = regexp.MustCompile(`.{0,60}(undefined|\bnull\b|NaN|\[object |Invalid Date).{0,60}`)

func (p *person) seesNoMissingValue(view string) {
	p.t.Helper()
	if found := missingValue.FindString(get[string](p, `document.title + document.body.textContent`)); found != "" {
		p.t.Errorf("%s shows a missing value: %s", view, found)
	}
}

func policyForEverything() string {
	var topics []string
	for _, topic := range class.Topics() {
		topics = append(topics, string(topic))
	}
	return `version: 1
people:
  bob: {keys: [{key: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIDtqJ7zOtqQtYqOo0CpvDXNlMhV3HeJDpjrASKGLWdop, format: ssh}]}
roles:
  operator:
    holders: [bob]
    quorum: 1
    max_lifetime: 24h
    allow:
      - {classes: [guest-destroy], on: {vmids: [100-109]}, undo: 14d}
      - classes: [guest-destroy, restore-overwrite, snapshot-rollback, snapshot-delete, guest-stop, guest-shutdown, guest-reboot,
          guest-reset, backup-offline]
        on: {vmids: [110-199]}
      - {classes: [volume-delete, backup-delete, storage-wipe], on: {storages: ["*"]}}
      - {classes: [host-call], on: {topics: [` + strings.Join(topics, ", ") + `]}}
`
}

// A hostClick is a call of Proxmox VE's page that becomes a request.
type hostClick struct{ name, call, form string }

// login returns who clicks. Only dave's backups need approval, because he may not lift the retention.
func (c hostClick) login() string {
	if c.name == "retention-backup" {
		return "dave@pve"
	}
	return "alice@pve"
}

// furnish fills the cluster, and returns the clicks.
func (s *site) furnish() []hostClick {
	s.Behind.Store(int64(time.Minute)) // so that the cluster's list knows which guests are running
	defer s.Behind.Store(0)
	s.Sim.AddUser("alice@pve", "")
	s.Sim.Grant("/", "alice@pve", "Administrator", true)
	s.Sim.AddUser("dave@pve", "")
	s.Sim.Grant("/vms", "dave@pve", "PVEVMAdmin", true)
	s.Sim.Grant("/storage", "dave@pve", "PVEDatastoreUser", true)
	s.Sim.AddStorage(pvesim.Storage{ID: "nas", Type: "dir", Path: "/mnt/nas", Content: []string{"backup"}, PruneBackups: "keep-last=1"})
	s.Sim.SetOption("next-id", "unique=1")
	guest := func(kind pvesim.Kind, vmid int, name string, running bool, disks ...string) {
		s.addGuest(pvesim.Guest{Kind: kind, VMID: vmid, Name: name, Disks: disks, MACs: []string{""}, Running: running})
	}
	backUp := func(vmid int) string {
		v, err := s.Sim.AddBackup(vmid, "nas")
		s.must(err)
		return v.VolID
	}
	guest(pvesim.QEMU, 100, "stopped-in-ha", false, "local-lvm:4")
	s.Sim.SetHA(100, "stopped")
	guest(pvesim.QEMU, 110, "backed-up", false, "local-lvm:4")
	complete := backUp(110)
	s.Sim.AddSnapshot(110, "before", "")
	guest(pvesim.QEMU, 111, "shop", true, "local-lvm:4")
	s.Sim.AddSnapshot(111, "monday", "")
	s.Sim.EditGuest(111, map[string]string{"protection": "1"})
	job := s.Sim.AddBackupJob(110)
	guest(pvesim.LXC, 112, "photos", false, "local-lvm:4", "local-lvm:500", "local-lvm:8")
	s.Sim.EditGuest(112, map[string]string{
		"mp0": "local-lvm:vm-112-disk-1,mp=/photos,size=500G", "mp1": "", "unused0": "local-lvm:vm-112-disk-2",
	})
	withoutPhotos := backUp(112)
	guest(pvesim.QEMU, 113, "two-disks", false, "local-lvm:4", "local-lvm:32")
	s.Sim.EditGuest(113, map[string]string{"scsi1": "local-lvm:vm-113-disk-1,size=32G,backup=0"})
	withoutDisk := backUp(113)
	guest(pvesim.LXC, 114, "proxy", true, "local-lvm:4")
	s.must(s.Sim.AddVolume(pvesim.Volume{VolID: "local:iso/cloud.img", Node: "pve1", Size: 1 << 20, Content: "iso"}))
	s.must(s.Sim.AddDisk(pvesim.Disk{Node: "pve1", DevPath: "/dev/sdz", Size: 1 << 40, Serial: "Z1"}))
	s.must(s.Sim.AddDiskPool(pvesim.DiskPool{Node: "pve1", Kind: "zfs", Name: "tank", Size: 1 << 40, Members: []string{"/dev/sdz"}}))
	s.Sim.AddRole("Wipe", "Sys.Modify", "Permissions.Modify")
	s.Sim.Grant("/", simcluster.ServiceUser, "Wipe", false)
	for path, data := range map[string]string{ // this cluster has neither Ceph nor a second node
		"/nodes/pve1/ceph/pool/rbd/status": `{"size":3,"min_size":2,"crush_rule":"replicated_rule"}`,
		"/cluster/replication/199-0":       `{"target":"pve2"}`,
	} {
		_, err := s.Sim.Inject(cluster.Fault{
			Kind: cluster.FaultAnswer, Method: "GET", Path: path, Status: 200, Body: `{"data":` + data + `}`, Times: -1,
		})
		s.must(err)
	}

	const vm, ct = "/nodes/pve1/qemu", "/nodes/pve1/lxc"
	return []hostClick{
		{"guest-destroy", "DELETE " + vm + "/110?purge=1", ""},
		{"guest-destroy-into-bin", "DELETE " + vm + "/100?purge=1", ""},
		{"restore-overwrite", "POST " + vm, "vmid=110&force=1&archive=" + complete},
		{"restore-overwrite-without-disk", "POST " + vm, "vmid=113&force=1&archive=" + withoutDisk},
		{"restore-overwrite-without-volumes", "POST " + ct, "vmid=112&force=1&restore=1&storage=local-lvm&ostemplate=" + withoutPhotos},
		{"snapshot-rollback", "POST " + vm + "/111/snapshot/monday/rollback", "start=1"},
		{"snapshot-delete", "DELETE " + vm + "/110/snapshot/before", ""},
		{"volume-delete", "DELETE /nodes/pve1/storage/local/content/local:iso/cloud.img", ""},
		{"backup-delete", "DELETE /nodes/pve1/storage/nas/content/" + complete, ""},
		{"storage-wipe", "DELETE /nodes/pve1/disks/zfs/tank", ""},
		{"guest-stop", "POST " + vm + "/111/status/stop", ""},
		{"guest-shutdown", "POST " + vm + "/111/status/shutdown", ""},
		{"guest-reboot", "POST " + ct + "/114/status/reboot", ""},
		{"guest-reset", "POST " + vm + "/111/status/reset", ""},
		{"backup-offline", "POST /nodes/pve1/vzdump", "vmid=111&storage=nas&mode=stop&remove=0"},
		{"retention-storage", "PUT /storage/local", "prune-backups=keep-last%3D2"},
		{"folders-of-storage", "PUT /storage/local", "content-dirs=snippets%3Dimages%2F100"},
		{"folders-and-retention", "PUT /storage/local", "content-dirs=snippets%3Dimages%2F100&prune-backups=keep-last%3D2"},
		{"retention-job", "PUT /cluster/backup/" + job, "storage=nas&prune-backups=keep-daily%3D1"},
		{"retention-backup", "POST /nodes/pve1/vzdump", "vmid=110&storage=nas&mode=snapshot&remove=1"},
		{"storage-removal", "DELETE /storage/nas", ""},
		{"protection", "PUT " + vm + "/111/config", "delete=protection"},
		{"disk-reassign", "POST " + vm + "/113/move_disk", "disk=scsi1&target-vmid=110&target-disk=scsi1"},
		{"node-reboot", "POST /nodes/pve1/status", "command=reboot"},
		{"node-shutdown", "POST /nodes/pve1/status", "command=shutdown"},
		{"replication-removal", "DELETE /cluster/replication/199-0", ""},
		{"ceph-copies", "PUT /nodes/pve1/ceph/pool/rbd", "size=2"},
		{"restart", "POST " + ct + "/114/migrate", "target=pve2&restart=1"},
		{"vmid-reuse", "PUT /cluster/options", "delete=next-id"},
		{"shell", "POST /nodes/pve1/termproxy", ""},
	}
}

// requestBy sends a click to the gateway, and returns the request that it becomes.
func (s *site) requestBy(c hostClick) requests.OpRequest {
	s.T.Helper()
	send := func(method, path, form string) string {
		r, err := http.NewRequestWithContext(s.T.Context(), method, s.Gateway+"/api2/extjs"+path, strings.NewReader(form))
		s.must(err)
		ticket, csrf := s.Sim.Ticket(c.login())
		r.Header = http.Header{
			"X-Requested-With": {"XMLHttpRequest"}, "Content-Type": {"application/x-www-form-urlencoded"},
			"Cookie": {"PVEAuthCookie=" + url.QueryEscape(ticket)}, "Csrfpreventiontoken": {csrf},
		}
		answer, err := writtest.Client.Do(r)
		s.must(err)
		defer answer.Body.Close()
		body, err := io.ReadAll(answer.Body)
		s.must(err)
		return string(body)
	}
	method, path, _ := strings.Cut(c.call, " ")
	said := send(method, path, c.form)
	upid := regexp.MustCompile(`UPID:[^"]+`).FindString(said)
	ctx, cancel := context.WithTimeout(s.T.Context(), time.Minute)
	defer cancel()
	for ; ; s.must((clock.System{}).Wait(ctx, 10*time.Millisecond)) {
		var open requests.OpRequestList
		s.must(json.Unmarshal([]byte(s.run("--json", "requests", "ls")), &open))
		if i := slices.IndexFunc(open.Requests, func(r requests.OpRequest) bool { return r.State == "open" }); i >= 0 {
			r := open.Requests[i]
			if r.SetAside == "" || (r.Wait != nil && r.Wait.State == "waiting") {
				return r
			}
			continue // its guest is on its way into the recycle bin
		}
		if upid != "" { // the gateway is still preparing the order, or has refused it
			said = send("GET", "/nodes/pve1/tasks/"+url.PathEscape(upid)+"/status", "")
		}
		if !strings.Contains(said, `"running"`) && !strings.Contains(said, "waits for approval") {
			s.T.Fatalf("got %s, want a request", said)
		}
	}
}

// run runs a command of the terminal against the site, and returns its output.
func (s *site) run(args ...string) string {
	s.T.Helper()
	code, said := writtest.Run(s.T, approvals.Commands, append(args, "--url", s.url)...)
	if code != console.ExitOK {
		s.T.Fatalf("writ %s: exit code %d: %s", args, code, said)
	}
	return said
}

// readsRequest returns the text of a request's page, once that has all that it reads from the host.
func (p *person) readsRequest(r requests.OpRequest) string {
	p.t.Helper()
	get[string](p, `performance.clearResourceTimings(), location.hash = '#/request/`+r.Nonce+`'`) // quicker than loading the page
	p.until("shows the request", `() => document.querySelector('main').textContent.includes('writ requests show `+r.Nonce[:8]+`')`)
	if r.Target.Guest != nil {
		p.until("has read the plan", `() => performance.getEntriesByType('resource').some(e => e.name.includes('/v1/plan'))`)
		p.until("shows the plan", `() => !/Looking…|, as of /.test(document.querySelector('main').textContent)`)
	}
	return get[string](p, `(() => {
		for (const t of document.querySelectorAll('main time')) t.textContent = 'TIME';
		for (const fold of document.querySelectorAll('main details')) fold.open = true;
		return document.querySelector('main').innerText.replace(/\n+/g, '\n').replace(/[\u00a0\u202f]/g, ' ');
	})()`)
}

var whatVaries = []struct {
	form *regexp.Regexp
	name string
}{
	{regexp.MustCompile(`\d{4}_\d\d_\d\d-\d\d_\d\d_\d\d`), "TIME"},
	{regexp.MustCompile(`\d{4}-\d\d-\d\d \d\d:\d\d(:\d\d)?( UTC)?`), "TIME"},
	{regexp.MustCompile(`\d+ [A-Z][a-z]+( \d{4})?,? \d\d:\d\d(:\d\d)? UTC`), "TIME"},
	{regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`), "UUID"},
	{regexp.MustCompile(`[0-9A-F]{2}(:[0-9A-F]{2}){5}`), "MAC"},
	{regexp.MustCompile(`\b[a-z0-9]{20}\b`), "UID"},
	{regexp.MustCompile(`rtime \d+`), "rtime TIME"},
	{regexp.MustCompile(`\d{8,} bytes`), "MANY bytes"},
	{regexp.MustCompile(`\b[0-9a-f]{8,}\b…?`), "HEX"},
	{regexp.MustCompile(`(\d+[dhms])+ left`), "SOME left"},
	{regexp.MustCompile(`begins in (\d+[dhms])+`), "begins in SOME"},
	{regexp.MustCompile(`process \d+`), "process PID"},
	{regexp.MustCompile(`, up [^,\n]*`), ""},
	{regexp.MustCompile(`(?m) +$`), ""},
}

func withoutWhatVaries(text string) string {
	for _, v := range whatVaries {
		text = v.form.ReplaceAllString(text, v.name)
	}
	return text
}
