//go:build slow || long

package commands

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/EventStore/EventStore-Client-Go/v4/esdb"
	"github.com/google/uuid"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/internal/slowtest"
)

// examples are the programs of docs/examples that follow a ledger. Each gets
// the checkpoint's path as its last argument and the connection string from
// SUBSCRIBE_TO, follows the streams whose names begin with op-, and prints the
// same lines.
var examples = []struct {
	name    string
	command func(t *testing.T) []string
}{
	{"go", goExample},
	{"go with KurrentDB's client", kurrentExample},
	{"node", nodeExample},
}

func goExample(t *testing.T) []string {
	t.Helper()
	program := filepath.Join(t.TempDir(), "subscribe-go")
	out, err := exec.Command("go", "build", "-o", program, "github.com/writ-pve/writ/docs/examples/subscribe-go").CombinedOutput()
	if err != nil {
		t.Fatalf("build the example: %v\n%s", err, out)
	}
	return []string{program, "-checkpoint"}
}

// kurrentExample is the same program with KurrentDB's client.
func kurrentExample(t *testing.T) []string {
	t.Helper()
	return []string{buildWithKurrentDB(t, filepath.Join(repository, "docs", "examples", "subscribe-go")), "-checkpoint"}
}

// buildWithKurrentDB builds a program that uses EventStoreDB's client with KurrentDB's instead. One program can't
// contain both, because they register the same protocol, so the module in testdata is apart.
func buildWithKurrentDB(t *testing.T, source string) (program string) {
	t.Helper()
	dir := t.TempDir()
	renamed := strings.NewReplacer(`"github.com/EventStore/EventStore-Client-Go/v4/esdb"`,
		`esdb "github.com/kurrent-io/KurrentDB-Client-Go/kurrentdb"`,
		"ExpectedRevision:", "StreamState:")
	for _, pattern := range []string{"testdata/kurrentdb/go.*", filepath.Join(source, "*.go")} {
		paths, err := filepath.Glob(pattern)
		if err != nil || len(paths) == 0 {
			t.Fatalf("%s: got no files, %v", pattern, err)
		}
		for _, path := range paths {
			text, err := os.ReadFile(path)
			if err == nil {
				err = os.WriteFile(filepath.Join(dir, filepath.Base(path)), []byte(renamed.Replace(string(text))), 0o600)
			}
			must(t, err)
		}
	}
	program = filepath.Join(dir, "program")
	cmd := exec.Command("go", "build", "-o", program)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("build %s with KurrentDB's client: %v\n%s", source, err, out)
	}
	return program
}

// Both official clients for Go get the same answers.
func TestWithOfficialClients(t *testing.T) {
	t.Parallel()
	old := filepath.Join(t.TempDir(), "client")
	if out, err := exec.Command("go", "build", "-o", old, "./testdata/client").CombinedOutput(); err != nil {
		t.Fatalf("build the client: %v\n%s", err, out)
	}
	for scheme, program := range map[string]string{"esdb": old, "kurrentdb": buildWithKurrentDB(t, "testdata/client")} {
		ready, interrupt := startEventstore(t, "--store", filepath.Join(t.TempDir(), "events"), "--create", "--writable")
		out, err := exec.Command(program, scheme+strings.TrimPrefix(ready.URL, "esdb")).CombinedOutput()
		want := "appended up to 1\nappended up to 0\nwrong revision\nnewest is s@1 2\nevent 1\nevent 2\ndeleted\n"
		if err != nil || string(out) != want {
			t.Errorf("client for %s: got %v\n%swant\n%s", scheme, err, out, want)
		}
		interrupt()
	}
}

// needTools skips a test if a program is missing, or fails it in CI.
func needTools(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		slowtest.Program(t, name)
	}
}

// nodeExample puts the example beside the packages that its lock file names.
func nodeExample(t *testing.T) []string {
	t.Helper()
	needTools(t, "node", "npm")
	packages := nodePackages(t)
	dir := t.TempDir()
	must(t, os.Symlink(packages, filepath.Join(dir, "node_modules")))
	program := filepath.Join(dir, "subscribe.mjs")
	text, err := os.ReadFile(filepath.Join(repository, "docs", "examples", "subscribe-node", "subscribe.mjs"))
	if err == nil {
		err = os.WriteFile(program, text, 0o600)
	}
	must(t, err)
	return []string{"node", program}
}

// repository is the folder of the module, as seen from a test.
var repository = filepath.Join("..", "..", "..", "..")

// A subscriber is an example that runs.
type subscriber struct {
	t     *testing.T
	cmd   *exec.Cmd
	lines chan string // what it prints
	log   lockedBuffer
}

// A lockedBuffer takes what a process writes while it is read.
type lockedBuffer struct {
	mu   sync.Mutex // guards text
	text bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

func startSubscriber(t *testing.T, command []string, url, checkpoint string) *subscriber {
	t.Helper()
	s := &subscriber{t: t, lines: make(chan string, 100)}
	s.cmd = exec.Command(command[0], append(command[1:len(command):len(command)], checkpoint)...)
	s.cmd.Env = append(os.Environ(), "SUBSCRIBE_TO="+url)
	s.cmd.Stderr = &s.log
	out, err := s.cmd.StdoutPipe()
	must(t, err)
	must(t, s.cmd.Start())
	go func() {
		defer close(s.lines)
		for scan := bufio.NewScanner(out); scan.Scan(); {
			s.lines <- scan.Text()
		}
	}()
	t.Cleanup(func() { _ = s.cmd.Process.Kill() })
	return s
}

// wants waits for lines, which must be the next ones.
func (s *subscriber) wants(lines ...string) {
	s.t.Helper()
	timeout := time.After(time.Minute)
	for _, want := range lines {
		select {
		case got, ok := <-s.lines:
			if !ok || got != want {
				s.t.Fatalf("got line %q, want %q; it said:\n%s", got, want, s.log.String())
			}
		case <-timeout:
			s.t.Fatalf("no line came, want %q; it said:\n%s", want, s.log.String())
		}
	}
}

// end stops the subscriber and waits for it. Any output that the test has not read is an error.
func (s *subscriber) end() {
	s.t.Helper()
	if err := s.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		s.t.Fatal(err)
	}
	s.ended(0)
}

func (s *subscriber) ended(code int) {
	s.t.Helper()
	// Killed, it ends with no code at all.
	late := time.AfterFunc(time.Minute, func() { _ = s.cmd.Process.Kill() })
	defer late.Stop()
	for line := range s.lines {
		s.t.Errorf("got line %q, want none", line)
	}
	_ = s.cmd.Wait()
	if got := s.cmd.ProcessState.ExitCode(); got != code {
		s.t.Errorf("ended with %d, want %d; it said:\n%s", got, code, s.log.String())
	}
}

// writeEvents appends one event to each of the streams, and returns the lines by
// which the examples tell of them.
func writeEvents(t *testing.T, url string, streams ...string) (lines []string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	client := esdbClient(t, url)
	for _, stream := range streams {
		done, err := client.AppendToStream(ctx, stream, esdb.AppendToStreamOptions{},
			esdb.EventData{EventID: uuid.New(), EventType: "OpStarted", ContentType: esdb.ContentTypeJson, Data: []byte("{}")})
		must(t, err)
		lines = append(lines, fmt.Sprintf("event %d %s@%d OpStarted", done.CommitPosition, stream, done.NextExpectedVersion))
	}
	return lines
}

// writeEvent appends an event, and returns its line.
func writeEvent(t *testing.T, url, stream, eventType string, event any) string {
	t.Helper()
	data, err := op.Marshal(event)
	must(t, err)

	done, err := esdbClient(t, url).AppendToStream(t.Context(), stream, esdb.AppendToStreamOptions{},
		esdb.EventData{EventID: uuid.New(), EventType: eventType, ContentType: esdb.ContentTypeJson, Data: data})
	must(t, err)
	return fmt.Sprintf("event %d %s@%d %s", done.CommitPosition, stream, done.NextExpectedVersion, eventType)
}

// destroyOutside appends an expected destroy without an op, and returns its event's line.
func destroyOutside(t *testing.T, url, user string) string {
	t.Helper()
	return writeEvent(t, url, outside.Stream, outside.TypeDestroyed, outside.Destroyed{
		Target: op.Target{Guest: &op.Guest{Type: op.QEMU, VMID: 105}}, Name: "db-2", User: user, UPID: "UPID:pve1", Expected: true,
	})
}

// The examples of docs/subscribers.md deliver the filtered events, and resume after a restart of
// the example or the server.
func TestWithSubscribersResume(t *testing.T) {
	t.Parallel()
	for _, example := range examples {
		t.Run(example.name, func(t *testing.T) {
			command := example.command(t)
			store, checkpoint := filepath.Join(t.TempDir(), "events"), filepath.Join(t.TempDir(), "checkpoint")
			ready, interrupt := startEventstore(t, "--store", store, "--create", "--writable")
			address := strings.TrimSuffix(strings.TrimPrefix(ready.URL, "esdb://"), "?tls=false")

			history := writeEvents(t, ready.URL, "op-1", "gate-i", "op-2")
			s := startSubscriber(t, command, ready.URL, checkpoint)
			s.wants(history[0], history[2], "caught up")
			live := writeEvents(t, ready.URL, "op-1", "policy")
			s.wants(live[0])
			s.end()

			away := writeEvents(t, ready.URL, "policy", "op-3", "op-1")
			s = startSubscriber(t, command, ready.URL, checkpoint)
			s.wants(away[1], away[2], "caught up")

			interrupt()
			_, interrupt = startEventstore(t, "--store", store, "--writable", "--listen", address)
			s.wants("caught up")
			s.wants(writeEvents(t, ready.URL, "op-4")...)
			s.wants(destroyOutside(t, ready.URL, "root@pam"), "  db-2 (105) was destroyed outside writ by root@pam, without approval")

			s.wants(writeEvent(t, ready.URL, op.LedgerStream, op.TypeRollbackAccepted, op.RollbackAccepted{}),
				"  the ledger was restored: open orders are void, and the successes that you have seen stay true")
			s.wants(destroyOutside(t, ready.URL, "writ@pve!"+op.Nonce("ab").TokenPrefix()+"1"),
				"  db-2 (105) was destroyed "+outside.ByLostAttempt)
			s.end()
			if !strings.Contains(s.log.String(), "dropped: ") {
				t.Errorf("it did not tell that it was dropped:\n%s", s.log.String())
			}
			interrupt()
		})
	}
}

// Interrupted events are delivered again, and a damaged checkpoint is an error.
func TestWithSubscribersCheckpoint(t *testing.T) {
	t.Parallel()
	for _, example := range examples {
		t.Run(example.name, func(t *testing.T) {
			command := example.command(t)
			checkpoint := filepath.Join(t.TempDir(), "checkpoint")
			ready, interrupt := startEventstore(t, "--store", filepath.Join(t.TempDir(), "events"), "--create", "--writable")
			defer interrupt()
			lines := writeEvents(t, ready.URL, "op-1")
			for range 2 {
				s := startSubscriber(t, command, ready.URL, checkpoint)
				s.wants(lines[0], "caught up")
				s.end()
				// As if it had been killed between handling and storing.
				must(t, os.Remove(checkpoint))
			}
			must(t, os.WriteFile(checkpoint, []byte("17"), 0o600))
			startSubscriber(t, command, ready.URL, checkpoint).ended(1)
		})
	}
}

// Rejected credentials end them without retrying.
func TestWithSubscribersSignIn(t *testing.T) {
	t.Parallel()
	pki := makeSecrets(t)
	for _, example := range examples {
		t.Run(example.name, func(t *testing.T) {
			command := example.command(t)
			checkpoint := filepath.Join(t.TempDir(), "checkpoint")
			ready, interrupt := startEventstore(t, "--store", filepath.Join(t.TempDir(), "events"), "--create", "--writable",
				"--tls-cert", filepath.Join(pki, "node1.crt"), "--tls-key", filepath.Join(pki, "node1.key"),
				"--user", "reader", "--password-file", filepath.Join(pki, "eventstore-admin-password"))
			defer interrupt()
			password, err := os.ReadFile(filepath.Join(pki, "eventstore-admin-password"))
			must(t, err)
			address := strings.TrimSuffix(strings.TrimPrefix(ready.URL, "esdb://"), "?tls=true")
			url := func(password string) string {
				return "esdb://reader:" + password + "@" + address + "?tls=true&tlsCAFile=" + filepath.Join(pki, "ca.crt")
			}
			right := url(strings.TrimSpace(string(password)))
			lines := writeEvents(t, right, "op-1")
			s := startSubscriber(t, command, right, checkpoint)
			s.wants(lines[0], "caught up")
			s.end()

			startSubscriber(t, command, url("wrong"), checkpoint).ended(1)
		})
	}
}

// makeSecrets runs the script that makes keys, certificates and passwords for
// docker-compose.yml, and returns the folder they are in.
func makeSecrets(t *testing.T) string {
	t.Helper()
	needTools(t, "sh", "openssl")
	dir := filepath.Join(t.TempDir(), "secrets")
	script := filepath.Join(repository, "docs", "examples", "compose-secrets.sh")
	if out, err := exec.Command("sh", script, dir).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return dir
}
