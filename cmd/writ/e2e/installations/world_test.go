//go:build slow || long

package installations

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/e2e/disktest"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/admin"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/approvals"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/backup"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/doctor"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/ops"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/people"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/setup"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/signing"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
)

const (
	alice, ben = "alice", "ben"

	// shortUndo is the shortest wait for which writ promises notices.
	shortUndo = 10 * time.Minute
	longUndo  = 15 * time.Minute

	recipientAddress = "127.0.0.1:2586"
	breaksHook       = "indigestible" // the webhook fails on a notice with this word
)

// A world is a stock site with the machines that run writ, its people and their judge.
type world struct {
	*servicetest.World
	knowledge
	troubles

	backups backupKnowledge

	instances []*instance
	at        *instance // where people and tools go: the leader, if there is one
	backup    string    // the newest file of writ backup
	files     int       // how many were named
	step      int
	hostCalls atomic.Int64
	fillable  *disktest.Disk // only in histories

	mu      sync.Mutex // guards notices, webhooks and the story
	notices []message
	hooked  map[string]orderStatus // the last outcome in a webhook, by nonce
	result  result
}

// A message is something that people were told.
type message struct {
	at   time.Time
	text string
}

// newWorld installs writ on a release of Proxmox VE. An empty release is the newest.
func newWorld(t *testing.T, instances int, release string) *world {
	w := &world{hooked: map[string]orderStatus{}}
	w.seenOrders = map[string]*seenOrder{}
	w.removalsBy, w.result.Excuses, w.result.Worked = map[string]int{}, map[excuse]bool{}, map[string]bool{}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(strings.Join(w.result.Story, "\n"))
		}
	})
	w.startCluster(t, release)
	notify := w.startRecipient()
	t.Chdir(w.Dir())
	w.install(instances, notify)
	w.policy = w.policyFile()
	w.mustRun("gateway client add", tool, "--credential", toolToken)
	w.copyToStandby("gateway-clients.yaml")
	w.say("alice has set writ up, with a recycle bin of %s. Instances: %d.", shortUndo, instances)
	w.pass(settling)
	if !w.status.OK {
		t.Fatalf("a new installation needs attention: %+v", w.status)
	}
	return w
}

// startRecipient starts the recipient of the manual's example and a webhook, and returns their configuration.
func (w *world) startRecipient() string {
	l, err := localenv.Listen(w.T.Context(), "tcp", recipientAddress)
	w.must(err)
	server := &http.Server{Handler: http.HandlerFunc(func(reply http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if r.URL.Path == "/hook" {
			if w.receiveWebhook(body); bytes.Contains(body, []byte(breaksHook)) {
				reply.WriteHeader(http.StatusInternalServerError)
			}
			return
		}
		w.detail("notice: %s", body)
		w.mu.Lock()
		defer w.mu.Unlock()
		w.notices = append(w.notices, message{time.Now(), strings.ReplaceAll(string(body), `\n`, "\n")})
	})}
	go server.Serve(l) //nolint:errcheck // it ends with Close
	w.T.Cleanup(func() { server.Close() })
	example := regexp.MustCompile(`notify:\n  - .*\n(    .*\n)+`).FindString(w.read("../../../../docs/configuration.md"))
	return strings.NewReplacer("credentials/", "", "bob", ben).Replace(example) +
		"  - {name: hook, type: webhook, url_file: hook-address, secret_file: hook-secret}\n"
}

func (w *world) receiveWebhook(body []byte) {
	var hook struct {
		Data struct {
			Nonce  string
			Status orderStatus
		}
	}
	if err := json.Unmarshal(body, &hook); err != nil {
		w.T.Errorf("webhook %s: %v", body, err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if hook.Data.Status.Outcome != "" {
		w.hooked[hook.Data.Nonce] = hook.Data.Status
	}
}

// An answer is what a command has printed.
type answer struct {
	code int
	out  []byte
	text string // both streams
}

func (a answer) ok() bool { return a.code == console.ExitOK }

// execute runs writ with sudo on the machine where people are. command is split at its spaces.
func (w *world) execute(person, command string, args ...string) answer {
	w.T.Setenv(config.PathVariable, w.at.Path("writ.yaml"))
	w.T.Setenv("SUDO_USER", person)
	var out, errs bytes.Buffer
	c := &console.Console{In: strings.NewReader(""), Out: &out, Err: &errs, Now: clock.System{}.Now}
	root := &cobra.Command{Use: "writ", SilenceErrors: true, SilenceUsage: true}
	root.PersistentFlags().BoolVar(&c.JSON, "json", false, "")
	root.AddCommand(slices.Concat(
		approvals.Commands(c), signing.Commands(c), ops.Commands(c), setup.Commands(c), people.Commands(c),
		backup.Commands(c), admin.Commands(c),
	)...)
	root.AddCommand(doctor.NewCommand(c))
	console.Strict(root)
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error {
		w.T.Fatalf("writ %s: %v", command, err)
		return err
	})
	root.SetArgs(append(strings.Fields(command), args...))
	ctx, cancel := context.WithTimeout(w.T.Context(), 2*time.Minute)
	defer cancel()
	code := console.ExitOK
	if err := root.ExecuteContext(ctx); err != nil {
		code = c.End(err)
	}
	return answer{code, out.Bytes(), strings.ReplaceAll(errs.String()+out.String(), w.Dir()+"/", "")}
}

// run runs a command as a part of the story. The person reads its output.
func (w *world) run(person, command string, args ...string) answer {
	a := w.execute(person, command, args...)
	name, _, _ := strings.Cut(command, " --")
	w.result.Worked[name] = w.result.Worked[name] || a.ok()
	line := strings.Join(append([]string{command}, args...), " ")
	if !a.ok() {
		line += fmt.Sprintf(" (exit code %d: %.200s)", a.code, a.text[strings.LastIndex(strings.TrimSpace(a.text), "\n")+1:])
	}
	w.say("%s: writ %s", person, strings.ReplaceAll(line, "\n", ""))
	w.detail("%s", a.text)
	w.actedAt = time.Now()
	w.outputs, w.lastAnswer = append(w.outputs, message{time.Now(), a.text}), a
	return a
}

func (w *world) mustRun(command string, args ...string) {
	if a := w.execute(alice, command, args...); !a.ok() {
		w.T.Fatalf("writ %s: %s", command, a.text)
	}
}

// ask reads the JSON of a command, and reports whether there was any.
func (w *world) ask(into any, command string, args ...string) bool {
	return json.Unmarshal(w.execute(alice, "--json "+command, args...).out, into) == nil
}

// get reads from an instance's HTTP API, and reports whether that worked.
func (w *world) get(in *instance, path string, into any) bool {
	return w.client(in).Get(w.T.Context(), path, into) == nil
}

func (w *world) client(in *instance) *apiclient.Client {
	c, err := apiclient.Local(in.Conf)
	w.must(err)
	return c
}

// say adds a line to the story.
func (w *world) say(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.result.Story = append(w.result.Story, time.Now().Format("Mon 15:04:05  ")+fmt.Sprintf(format, args...))
}

func (w *world) detail(format string, args ...any) {
	if *tell {
		w.say("  | %s", strings.ReplaceAll(strings.TrimSpace(fmt.Sprintf(format, args...)), "\n", "\n                | "))
	}
}

// Write takes the service's log.
func (w *world) Write(line []byte) (int, error) {
	w.detail("log: %s", line[bytes.Index(line, []byte("msg=")):])
	return len(line), nil
}

func (w *world) newFile(extension string) string {
	w.files++
	return fmt.Sprintf("%d.%s", w.files, extension)
}

func (w *world) read(path string) string {
	data, err := os.ReadFile(path)
	w.must(err)
	return string(data)
}

func (w *world) write(path, text string) {
	w.must(os.MkdirAll(filepath.Dir(path), 0o700))
	w.must(os.WriteFile(path, []byte(text), 0o600))
}

func (w *world) must(err error) {
	w.T.Helper()
	if err != nil {
		w.T.Fatal(err)
	}
}
