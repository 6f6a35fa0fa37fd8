//go:build slow || long

package advice

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/disktest"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/admin"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/approvals"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/backup"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/doctor"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/ops"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/people"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/rehearse"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/setup"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/signing"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/clocktest"
)

const (
	serviceAddress = "127.0.0.1:7421"
	// undo is how long a guest waits in the recycle bin.
	undo = 10 * time.Minute
	// plenty is the free space of a disk that isn't full, whatever the real one has.
	plenty config.ByteSize = 1 << 50

	// approving answers the questions of a command that signs.
	approving = " --yes --key alice.key"
)

// The guests. Each has one disk on local-lvm.
const (
	web  = 100
	db   = 101
	far  = 102 // on the second node
	kept = 103 // alice has approved its destroy, and has then kept it
	gone = 104 // writ has destroyed it
)

// A site is an installation on a cluster of two nodes, with alice as its only person.
type site struct {
	*servicetest.World // the machine on which she types

	disk    *disktest.Disk
	monitor *monitor           // only in the rows of alerts
	standby *servicetest.World // only after addStandby
	hook    string             // the address of the server that receives notices

	// What a row's cause leaves for its person.
	repair func() // removes the cause
	order  string // the id of the order in trouble

	mu         sync.Mutex // guards the fields below
	log        bytes.Buffer
	notices    []string
	hookStatus int // with which the path /old answers
}

func newSite(t *testing.T, disk *disktest.Disk, database bool) *site {
	cluster := servicetest.NewStockSite(t, pvesim.Options{
		Nodes: []string{"pve1", "pve2"}, Seed: 1, Pace: simcluster.EvenPace(50 * time.Millisecond),
		Release: "9.2", // so that there is an upgrade to advise on
	}, pvesim.Listen{Addr: "127.0.0.1:0,127.0.0.2", Plain: true})
	s := &site{World: cluster.AddMachine("one"), disk: disk, hookStatus: http.StatusOK}
	s.Log = service.NewLogger("warn", "text", s)

	for vmid, name := range map[int]string{web: "web", db: "db", far: "far", kept: "kept", gone: "gone"} {
		s.addGuest(vmid, name)
	}

	tickOnCalls(t)
	t.Chdir(cluster.Dir())
	s.install()
	if database {
		s.useDatabase()
	}
	s.start()
	disk.Fill(s.Conf, plenty)

	s.destroyAtOnce(gone)
	s.remove(kept)
	s.mustRun("keep kept")
	s.pass(time.Minute)
	s.wantAllWell()
	return s
}

// tickOnCalls lets each call of a command take time. Otherwise its requests would all be made at the same instant.
func tickOnCalls(t *testing.T) {
	dial := localenv.DialSocket
	t.Cleanup(func() { localenv.DialSocket = dial })
	localenv.DialSocket = func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return tickingConn{c}, nil
	}
}

type tickingConn struct{ net.Conn }

func (c tickingConn) Write(p []byte) (int, error) {
	bubbletest.Tick()
	return c.Conn.Write(p)
}

func (s *site) addGuest(vmid int, name string) {
	g := pvesim.Guest{Kind: pvesim.QEMU, VMID: vmid, Node: "pve1", Name: name, Disks: []string{"local-lvm:1"}, MACs: []string{""}}
	if vmid == far {
		g.Node = "pve2"
	}
	_, err := s.Sim.AddGuest(g)
	s.must(err)
}

func (s *site) install() {
	s.T.Setenv(config.PathVariable, s.Path("writ.yaml"))
	s.T.Setenv("SUDO_USER", "alice")
	s.mustRun("keygen --no-passphrase --person alice --out alice.key")
	s.mustRun("setup --no-guest --yes --person alice --key alice.key.pub --empty-bin no --approve-stop yes --recycle-bin 10m "+
		"--notices none --certificate none --page-port 7421 --gateway-port 8011 --admin-password-file root --url %s", s.Host)

	s.hook = bubbletest.Serve(s.T, http.HandlerFunc(s.receiveNotice)).URL
	s.write(s.Path("team-address"), s.hook+"/old")
	s.configure("instance: one\nnotify: [{name: team, type: ntfy, url_file: team-address}]")
}

// useDatabase replaces the embedded ledger, which is still empty.
func (s *site) useDatabase() {
	embedded, err := ledger.OpenWhole(s.Path("ledger"))
	s.must(err)
	connection := bubbletest.ShareDatabase(s.T, embedded.LedgerID())
	s.must(embedded.Close())
	s.must(os.RemoveAll(s.Path("ledger")))

	store := regexp.MustCompile(`(?m)^store:.*\n( .*\n)+`)
	s.write(s.Path("writ.yaml"), store.ReplaceAllString(s.read(s.Path("writ.yaml")), "store: {eventstoredb: {connection: '"+connection+"'}}\n"))
}

// addStandby starts a second instance of a ledger in a database.
func (s *site) addStandby() {
	m := s.AddMachine("two")
	files, err := os.ReadDir(s.Dir())
	s.must(err)
	for _, f := range files {
		if f.Type().IsRegular() && !strings.Contains(f.Name(), "high-water") && !strings.HasSuffix(f.Name(), ".sock") {
			s.write(m.Path(f.Name()), s.read(s.Path(f.Name())))
		}
	}

	s.write(m.Path("writ.yaml"), strings.NewReplacer(
		s.Dir(), m.Dir(), "instance: one", "instance: two", serviceAddress, "127.0.0.1:7422", "127.0.0.1:8011", "127.0.0.1:8012",
	).Replace(s.read(s.Path("writ.yaml"))))
	m.Load(m.Path("writ.yaml"))
	s.must(m.TryStart())
	s.standby = m
	s.pass(time.Minute)
}

func (s *site) receiveNotice(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // half a notice matches nothing

	s.mu.Lock()
	defer s.mu.Unlock()
	if strings.Contains(string(body), `"topic":"old"`) && s.hookStatus != http.StatusOK {
		w.WriteHeader(s.hookStatus)
		return
	}
	s.notices = append(s.notices, string(body))
}

// countNotices returns how many notices with a text have arrived.
func (s *site) countNotices(text string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(slices.DeleteFunc(slices.Clone(s.notices), func(n string) bool { return !strings.Contains(n, text) }))
}

// Write takes the service's log.
func (s *site) Write(line []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.Write(line)
}

func (s *site) journal() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.String()
}

func (s *site) start() {
	s.T.Helper()
	s.must(s.tryStart())
}

func (s *site) tryStart() error {
	if s.Service != nil {
		return nil
	}
	s.Load(s.Path("writ.yaml"))
	err := s.TryStart()
	s.pass(15 * time.Second)
	return err
}

// stop doesn't wait for running ops, like a service whose time to stop has run out.
func (s *site) stop() {
	if s.Service != nil {
		ctx, cancel := context.WithTimeout(s.T.Context(), time.Second)
		defer cancel()
		_ = s.Service.Stop(ctx) // stopping is safe at any time
		s.Service = nil
	}
}

func (s *site) restart() {
	s.stop()
	s.start()
}

func (s *site) pass(d time.Duration) { clocktest.Pass(d) }

// skip lets days pass with the service off, because each simulated second of a running service costs time.
func (s *site) skip(d time.Duration) {
	s.stop()
	s.pass(d)
	s.start()
	s.pass(time.Minute)
}

// An answer is what a command has printed.
type answer struct {
	code int
	out  []byte
	text string // both streams
}

// writ runs a command line, without the program's name.
func (s *site) writ(line string) answer {
	var out, errs bytes.Buffer
	c := &console.Console{In: strings.NewReader(""), Out: &out, Err: &errs, Now: clock.System{}.Now}
	root := &cobra.Command{Use: "writ", SilenceErrors: true, SilenceUsage: true}
	root.PersistentFlags().BoolVar(&c.JSON, "json", false, "")
	root.AddCommand(slices.Concat(
		approvals.Commands(c), signing.Commands(c), ops.Commands(c), setup.Commands(c), people.Commands(c),
		backup.Commands(c), admin.Commands(c),
	)...)
	root.AddCommand(doctor.NewCommand(c), rehearse.NewCommand(c, "test"))
	console.Strict(root)
	root.SetOut(&out)
	root.SetArgs(shellWords(line))

	ctx, cancel := context.WithTimeout(s.T.Context(), 30*time.Minute)
	defer cancel()
	code := console.ExitOK
	if err := root.ExecuteContext(ctx); err != nil {
		code = c.End(err)
	}
	return answer{code, out.Bytes(), errs.String() + out.String()}
}

var shellWord = regexp.MustCompile(`'([^']*)'|"([^"]*)"|(\S+)`)

func shellWords(line string) (words []string) {
	for _, m := range shellWord.FindAllStringSubmatch(line, -1) {
		words = append(words, m[1]+m[2]+m[3])
	}
	return words
}

func (s *site) mustRun(format string, args ...any) string {
	s.T.Helper()
	line := fmt.Sprintf(format, args...)
	a := s.writ(line)
	if a.code != console.ExitOK && a.code != console.ExitInFlight {
		s.T.Fatalf("writ %s: exit code %d: %s", line, a.code, a.text)
	}
	return a.text
}

// request makes a request, and returns its id.
func (s *site) request(flags string) string {
	s.T.Helper()
	var made struct{ Request struct{ Nonce string } }
	if a := s.writ("--json request --reason routine " + flags); json.Unmarshal(a.out, &made) != nil || made.Request.Nonce == "" {
		s.T.Fatalf("writ request %s: %s", flags, a.text)
	}
	s.pass(5 * time.Second)
	return made.Request.Nonce[:8]
}

// approve lets alice request and approve something, and doesn't wait for its op.
func (s *site) approve(flags string) {
	s.T.Helper()
	s.order = s.request(flags)
	go s.writ("approve " + s.order + approving)
	s.pass(10 * time.Second)
}

// remove puts a guest into the recycle bin, with an approved order.
func (s *site) remove(vmid int) { s.approve(fmt.Sprint("--qemu ", vmid)) }

func (s *site) destroyAtOnce(vmid int) { s.approve(fmt.Sprint("--now --qemu ", vmid)) }

// listed returns what writ status says in its entries of a kind; empty if it has none.
func (s *site) listed(kind attention.Kind) (text string) {
	s.T.Helper()
	var status struct{ Attention []httpapi.AttentionEntry }
	if a := s.writ("--json status"); json.Unmarshal(a.out, &status) != nil || status.Attention == nil {
		s.T.Fatalf("writ status: %s", a.text)
	}

	for _, e := range status.Attention {
		if e.Kind == string(kind) {
			text += e.Text + ". " + e.Remedy + "\n"
		}
	}
	return text
}

func (s *site) wantAllWell() {
	s.T.Helper()
	s.mustRun("status")
}

// inject adds a fault to the cluster, which repair ends.
func (s *site) inject(f cluster.Fault) *cluster.InjectedFault {
	injected, err := s.Sim.Inject(f)
	s.must(err)
	s.repair = func() {
		injected.Remove()
		injected.Release()
	}
	return injected
}

// asRoot calls the host's own address, and returns the answer's data.
func (s *site) asRoot(method, path, form string) string {
	s.T.Helper()
	r, err := http.NewRequestWithContext(s.T.Context(), method, s.Host+"/api2/json"+path, strings.NewReader(form))
	s.must(err)
	if form != "" {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	ticket, csrf := s.Sim.Ticket("root@pam")
	r.Header.Set("Cookie", "PVEAuthCookie="+ticket)
	r.Header.Set("CSRFPreventionToken", csrf)

	a := s.Send(r)
	if !strings.HasPrefix(a.Status, "200") {
		s.T.Fatalf("%s %s: %+v", method, path, a)
	}
	s.pass(5 * time.Second)
	return string(a.Data)
}

// configure adds top-level keys to the configuration.
func (s *site) configure(keys string) {
	s.write(s.Path("writ.yaml"), s.read(s.Path("writ.yaml"))+"\n"+keys+"\n")
}

// edit replaces a text in one of the machine's files.
func (s *site) edit(name, old, replacement string) {
	s.T.Helper()
	text := s.read(s.Path(name))
	if !strings.Contains(text, old) {
		s.T.Fatalf("%s lacks %q:\n%s", name, old, text)
	}
	s.write(s.Path(name), strings.Replace(text, old, replacement, 1))
}

func (s *site) read(path string) string {
	s.T.Helper()
	data, err := os.ReadFile(path)
	s.must(err)
	return string(data)
}

func (s *site) write(path, text string) { s.must(os.WriteFile(path, []byte(text), 0o600)) }

func (s *site) must(err error) {
	s.T.Helper()
	if err != nil {
		s.T.Fatal(err)
	}
}
