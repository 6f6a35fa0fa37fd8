//go:build slow || long

package advice

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/signedop/passkeytest"
)

// This file has the causes and steps that several rows share.

// lasting returns a cause that has lasted for a time.
func lasting(d time.Duration, cause func(*site)) func(*site) {
	return func(s *site) {
		cause(s)
		s.pass(d)
	}
}

func cutHost(s *site) {
	bubbletest.CutHost(true)
	s.repair = func() { bubbletest.CutHost(false) }
}

func fillDisk(free config.ByteSize) func(*site) {
	return func(s *site) {
		s.disk.Fill(s.Conf, free)
		s.repair = func() { s.disk.Fill(s.Conf, plenty) }
	}
}

func setHostClockBack(s *site) {
	s.Behind.Store(int64(20 * time.Minute))
	s.repair = func() { s.Behind.Store(0) }
}

func (s *site) setNode(name string, to, back pvesim.NodeControl) {
	s.must(s.Sim.Node(name, to))
	s.repair = func() { s.must(s.Sim.Node(name, back)) }
}

func (s *site) database() *storetest.Faulty {
	connection, _ := s.Service.Store.Store.(bubbletest.Database)
	return connection.Faulty
}

func freeze(s *site) { s.mustRun("freeze --reason 'strange deletes'") }

func bypass(s *site) { s.asRoot(http.MethodDelete, fmt.Sprint("/nodes/pve1/qemu/", web), "") }

// refuseNotices makes the recipient's address fail, and causes a notice.
func refuseNotices(status int) func(*site) {
	return func(s *site) {
		s.mu.Lock()
		s.hookStatus = status
		s.mu.Unlock()
		s.repair = func() { s.write(s.Path("team-address"), s.hook+"/new") }

		s.Sim.PowerGuest(web, true)
		s.request(fmt.Sprint("--class guest-stop --qemu ", web))
	}
}

// loseNodeDuringDestroy leaves an op whose outcome only people can find out.
func loseNodeDuringDestroy(s *site) {
	s.inject(cluster.Fault{Kind: cluster.TaskHold, TaskType: "qmdestroy", Stage: "lock"})
	s.destroyAtOnce(far)
	s.setNode("pve2", pvesim.NodeControl{Up: new(false)}, pvesim.NodeControl{Up: new(true)})
}

// holdCall lets a node hold the call of an approved op until repair. Recovery then has the op.
func (s *site) holdCall(method, path, request string) {
	s.inject(cluster.Fault{Kind: cluster.FaultHold, Point: cluster.PointFork, Method: method, Path: path})
	s.approve(request)
	s.restart() // instead of waiting for the call's timeout
	s.pass(time.Minute)
}

// destroyLate lets a destroy arrive after its op has failed without effect, and the fence has been lifted.
func destroyLate(s *site) {
	s.holdCall(http.MethodDelete, "/nodes/*/qemu/*", fmt.Sprint("--now --qemu ", web))
	s.pass(10 * time.Minute)
	s.wantAllWell()

	s.repair()
	s.pass(time.Minute)
	if _, exists := s.Sim.Guest(web); exists {
		s.T.Fatal("the late call has had no effect")
	}
}

// rollBackLate lets a rollback arrive after people have settled its op, while writ is off.
func rollBackLate(s *site) {
	s.Sim.AddSnapshot(web, "old", "")
	s.holdCall(http.MethodPost, "/nodes/*/qemu/*/snapshot/old/rollback", fmt.Sprint("--class snapshot-rollback --snapshot old --qemu ", web))
	s.mustRun("recovery settle %s unknown --reason 'it looks untouched'"+approving, s.order)
	s.pass(time.Minute)
	s.wantAllWell()

	s.stop()
	s.repair()
	s.skip(time.Minute)
}

// rollMachineBack puts an earlier state of writ's machine back, in which an approved guest waits. People have kept that guest since.
func rollMachineBack(s *site) {
	s.remove(db)
	s.stop()
	s.must(os.CopyFS("snapshot", os.DirFS(s.Dir())))
	s.start()
	s.mustRun("keep db")
	s.pass(time.Minute)

	s.stop()
	s.must(os.RemoveAll(s.Dir()))
	s.must(os.Rename("snapshot", s.Dir()))
	s.must(filepath.WalkDir(s.Dir(), func(path string, f os.DirEntry, err error) error {
		if err != nil || f.IsDir() {
			return err
		}
		return os.Chmod(path, 0o600) // as before the copy
	}))
	s.start()
}

// damageViews overwrites the first block of the views' table at which the service still starts, and a view fails.
func damageViews(s *site) {
	s.stop()
	s.must(service.ClearViews(s.T.Context(), s.Conf.Store.Views, nil)) // it only opens them, which writes them to a table
	s.must(os.CopyFS("views", os.DirFS(s.Conf.Store.Views)))
	tables, err := filepath.Glob("views/db/*.sst")
	if err != nil || len(tables) == 0 {
		s.T.Fatalf("the views have no table: %v", err)
	}

	table := s.read(tables[len(tables)-1])
	for at := 100; at < len(table)*3/4; at += 1000 { // the rest isn't rows
		s.must(os.RemoveAll(s.Conf.Store.Views))
		s.must(os.CopyFS(s.Conf.Store.Views, os.DirFS("views")))
		s.write(filepath.Join(s.Conf.Store.Views, "db", filepath.Base(tables[len(tables)-1])), table[:at]+"XXXX"+table[at+4:])

		err := s.tryStart()
		if err != nil && !strings.Contains(err.Error(), attention.RepairViews) {
			s.T.Errorf("the service doesn't start, and names no remedy: %v", err)
		}
		if err == nil && strings.Contains(s.writ("projections").text, "failing") {
			return
		}
		s.stop()
	}
	s.T.Fatal("no damaged block lets a view fail")
}

// addTool names a client of the gateway, and gives it a standing order for its own guests.
func addTool(s *site) {
	s.Sim.AddUser("terraform@pve", "")
	s.Sim.Grant("/", "terraform@pve", "Administrator", true)
	_, err := s.Sim.AddToken("terraform@pve!ci", pvesim.Token{Secret: "secret"})
	s.must(err)
	s.mustRun("gateway client add terraform --credential terraform@pve!ci --undo 10m" + approving)
}

// endsFreeze follows "A freeze is in force" in the guide.
func (p *person) endsFreeze() {
	p.types(`sudo writ sign --unfreeze 1 .*?--key \S+`, "~/.ssh/id_ed25519=alice.key", " --yes")
	p.types(`sudo writ unfreeze \S+`)
}

// settles follows the advice about an op whose node is lost for good.
func (p *person) settles() {
	p.types(`writ recovery settle \w{8} unknown`, " --reason 'the node has burned down'"+approving)
}

// approves approves the request that a command has just made, and waits for its op.
func (p *person) approves() {
	p.types(`writ approve \w{8}`, approving)
	p.pass(time.Minute)
}

func (p *person) acceptsOldLedger() {
	p.types(`systemctl stop writ`)
	p.types(`writ store accept-rollback --reason "pve1 is lost[^"]*"`, " --yes")
	p.types(`systemctl start writ`)
}

// renewCertificate writes a certificate that is valid for another hour.
func (s *site) renewCertificate() {
	cert, key := writtest.Certificate(s.T)
	s.write(s.Path("cert.pem"), s.read(cert))
	s.write(s.Path("key.pem"), s.read(key))
}

func leaveDisk(s *site) {
	s.inject(cluster.Fault{Kind: cluster.VolumeStuck, Volume: fmt.Sprintf("local-lvm:vm-%d-disk-0", web), Times: -1})
	s.destroyAtOnce(web)
	s.repair()
}

// approveAll simulates alice's phone, on which she approves each request until stop is called.
func (s *site) approveAll() (stop func()) {
	ctx, stop := context.WithCancel(s.T.Context())
	go func() {
		for (clock.System{}).Wait(ctx, 5*time.Second) == nil {
			var status struct {
				Open []struct{ Nonce string } `json:"to_approve"`
			}
			_ = json.Unmarshal(s.writ("--json status").out, &status) // the next round tries again
			for _, r := range status.Open {
				s.writ("approve " + r.Nonce + approving)
			}
		}
	}()
	return stop
}

// letKeyEnd lets alice's key end in about a week.
func (s *site) letKeyEnd() {
	s.edit("policy.yaml", "format: ssh", `format: ssh, not_after: "2026-12-01T00:00:00Z"`)
}

// makePasskey does what the page does on alice's phone, and returns the number that it shows.
func (s *site) makePasskey() string {
	page := s.Conf.Serve.URL
	phone, err := passkeytest.New("localhost", page)
	s.must(err)
	signature, err := phone.SignAs(signedop.NewPasskeySSHNamespace, []byte(signedop.NewPasskeyMessage))
	s.must(err)

	c, err := apiclient.Local(s.Conf)
	s.must(err)
	var made struct{ Number string }
	passkey := map[string]any{"key": phone.Line(), "credential": "abc", "origin": page, "signature": signature}
	s.must(c.Post(s.T.Context(), "/v1/passkeys", passkey, &made))
	return made.Number
}

// unlistNode removes a node from host.proxmox.nodes.
func (s *site) unlistNode(name string) {
	line := regexp.MustCompile(`(?m)^ +` + name + `: .*\n`)
	s.edit("writ.yaml", line.FindString(s.read(s.Path("writ.yaml"))), "")
}
