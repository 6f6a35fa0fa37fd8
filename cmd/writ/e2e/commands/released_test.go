package commands

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/highwater"
	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/internal/slowtest"
)

const installationArchive = "installation.tar.gz"

// TestReleased opens what released versions have written: ledger, views, mark,
// configuration, policy, tokens, writs, exports. All of it keeps working, and what
// the service says of an old op stays as it was. testdata/released/make tells what
// is in it, and makes what the next release writes.
func TestReleased(t *testing.T) {
	archives, err := filepath.Glob(filepath.Join("testdata", "released", "*", "*.tar.gz"))
	if err != nil || len(archives) == 0 {
		t.Fatalf("no released ledger: %v", err)
	}
	for _, archive := range archives {
		release, name := filepath.Base(filepath.Dir(archive)), strings.TrimSuffix(filepath.Base(archive), ".tar.gz")
		if filepath.Base(archive) == installationArchive {
			continue // it has tests of its own
		}
		if name != "shared" && !slowtest.Wanted() {
			continue // the quick level opens the small ledger of each release
		}
		t.Run(release+"/"+name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			must(t, unpack(archive, dir))
			r := &released{id: release + "/" + name, dir: filepath.Join(dir, name)}
			r.readAnswers(t)
			mark, _, err := highwater.At(r.path("ledger-highwater")).Seen(t.Context())
			must(t, err)
			r.ahead = mark.At.After(clock.System{}.Now())
			for _, policy := range []string{"made-policy.yaml", "policy.yaml"} {
				r.run(t, 0, "policy", "check", r.path(policy))
			}
			r.audit(t, "--export", r.path("ledger.ndjson"))
			r.audit(t, "--store", r.path("ledger"))
			t.Log("with the views that the release has built")
			r.serve(t)
			if slowtest.Wanted() {
				t.Log("with rebuilt views")
				must(t, os.RemoveAll(r.path("ledger-views")))
				r.serve(t)
			}
		})
	}
}

// A released is a working folder that a released version has left.
type released struct {
	id, dir string
	answers []answer
	open    map[string]bool // nonces of the ops that were in flight
	ahead   bool            // of this machine's clock: then nothing in flight is taken up
}

// An answer is what the service said of the ledger then.
type answer struct {
	Path   string         `json:"path"`
	Answer map[string]any `json:"answer"`
}

func (r *released) path(name string) string { return filepath.Join(r.dir, name) }

func (r *released) readAnswers(t *testing.T) {
	t.Helper()
	data, err := os.ReadFile(r.path("answers.ndjson"))
	must(t, err)
	r.open = make(map[string]bool)
	for line := range bytes.Lines(data) {
		var a answer
		must(t, json.Unmarshal(repeatWarning.ReplaceAll(line, nil), &a))
		r.answers = append(r.answers, a)
		if nonce, ok := strings.CutPrefix(a.Path, "/v1/applied/"); ok {
			state := a.Answer["state"]
			r.open[nonce] = state == "started" || state == "launching" || state == "task-running"
		}
	}
	if len(r.open) == 0 {
		t.Fatal("answers.ndjson tells of no op")
	}
}

// run runs a command, which must end with this exit code, and returns what it printed.
func (r *released) run(t *testing.T, code int, args ...string) []byte {
	t.Helper()
	var out, errs bytes.Buffer
	if got := run(t.Context(), args, strings.NewReader(""), &out, &errs); got != code {
		t.Errorf("writ %s: exit code %d, want %d\n%s%s", strings.Join(args, " "), got, code, out.Bytes(), errs.Bytes())
	}
	return out.Bytes()
}

// repeatWarning matches the warning and the advice about a repeat in a recorded answer. Both end when their writ expires.
var repeatWarning = regexp.MustCompile(`,"remedy":"(If it is repeated before|The file is valid until|A new request needs) [^"]*"|,"to_retry":"[^"]*"`)

// corrected are counts that the audit of a release got wrong.
var corrected = map[string]map[string]any{
	"1/attempts": {"adoptions": 1.0}, // it counted UpidAdopted, and not the tasks that were found
}

// audit checks that the record is as sound as it was, and holds the same.
func (r *released) audit(t *testing.T, from ...string) {
	t.Helper()
	type report struct {
		Sound, Complete bool
		Types, Counts   map[string]any
	}
	var was, is report
	data, err := os.ReadFile(r.path("audit.json"))
	if err == nil {
		err = json.Unmarshal(data, &was)
	}
	if err != nil || !was.Sound || !was.Complete {
		t.Fatalf("audit.json: %v, sound %t, complete %t", err, was.Sound, was.Complete)
	}
	for name, n := range corrected[r.id] {
		was.Counts[name] = n
	}
	out := r.run(t, 0, append([]string{"--json", "audit", "verify"}, from...)...)
	if err := json.Unmarshal(out, &is); err != nil {
		t.Fatalf("audit verify %s: %v", from, err)
	}
	if !is.Sound || !is.Complete || !reflect.DeepEqual(was.Types, is.Types) || len(kept("", was.Counts, is.Counts)) > 0 {
		t.Errorf("audit verify %s: got %+v, want %+v", from, is, was)
	}
}

// serve runs the service over the ledger, and asks it what the release was asked.
func (r *released) serve(t *testing.T) {
	t.Helper()
	sim, environ := r.cluster(t)
	environ = append(environ, "WRIT_LISTEN=127.0.0.1:0", "WRIT_INSTANCE=next", "WRIT_TOKENS_FILE="+r.path("tokens.yaml"))
	c, err := config.Load(r.path(config.FileName), environ)
	must(t, err)
	s, err := startUnready(t, c, nil)
	must(t, err)
	defer stop(t, s)
	if !r.ahead {
		sitetest.AwaitReady(t, s)
	}
	for _, a := range r.answers {
		got := r.get(t, s.URL+a.Path)
		for got["caught_up"] == false {
			got = r.get(t, s.URL+a.Path)
		}
		for _, lost := range kept("", r.settled(a), got) {
			t.Errorf("%s: %s", a.Path, lost)
		}
	}
	r.deliverAgain(t, s)
	if effects := sim.Effects(); len(effects) > 0 {
		t.Errorf("the cluster was changed: %+v", effects)
	}
}

// settled leaves out of an answer what may have changed since: how ops that were in
// flight stand, texts for people, and how far the ledger is.
func (r *released) settled(a answer) map[string]any {
	is := make(map[string]any)
	for name, value := range a.Answer {
		switch name {
		case "as_of", "caught_up", "detail":
		case "ops":
			ops, _ := value.([]any)
			var left []any
			for _, o := range ops {
				item, _ := o.(map[string]any)
				nonce, _ := item["nonce"].(string)
				left = append(left, r.settled(answer{Path: "/" + nonce, Answer: item}))
			}
			is[name] = left
		default:
			is[name] = value
		}
	}
	if r.open[a.Path[strings.LastIndex(a.Path, "/")+1:]] {
		for _, name := range []string{"state", "outcome", "since", "effect", "spent", "applied", "status", "attempts"} {
			delete(is, name)
		}
	}
	return is
}

// deliverAgain delivers the writs that are spent: nothing is done.
func (r *released) deliverAgain(t *testing.T, s *service.Service) {
	t.Helper()
	writs, err := filepath.Glob(r.path("writs/*.writ"))
	must(t, err)
	delivered := 0
	for _, writ := range writs {
		var shown struct{ Document struct{ Nonce string } }
		must(t, json.Unmarshal(r.run(t, 0, "--json", "inspect", writ), &shown))
		for _, a := range r.answers {
			if a.Path != "/v1/applied/"+shown.Document.Nonce || a.Answer["spent"] != true {
				continue
			}
			code, want := console.ExitRefused, "nonce-spent"
			if a.Answer["applied"] == true {
				code, want = console.ExitOK, "already-applied"
			}
			if filepath.Base(writ) == "residue.writ" {
				code = console.ExitLeftBehind // corrected: release 1 told of it as of any success
			}
			out := r.run(t, code, "--json", "submit", "--url", s.URL, "--token-file", r.path("ci.token"), writ)
			if !bytes.Contains(out, []byte(`"`+want+`"`)) {
				t.Errorf("%s again: got %s, want %s", filepath.Base(writ), out, want)
			}
			delivered++
		}
	}
	if delivered == 0 {
		t.Error("no writ was delivered again")
	}
}

func (r *released) get(t *testing.T, url string) map[string]any {
	t.Helper()
	token, err := os.ReadFile(r.path("ci.token"))
	must(t, err)
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	must(t, err)
	req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	resp, err := writtest.Client.Do(req)
	must(t, err)
	defer resp.Body.Close()
	var got map[string]any
	if err := json.NewDecoder(resp.Body).Decode(&got); err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("GET %s: %s, %v: %v", url, resp.Status, err, got)
	}
	return got
}

// kept names what was in an answer and is not in the one of today, which may say
// more, and whose lists may go on.
func kept(at string, was, is any) []string {
	var lost []string
	switch was := was.(type) {
	case map[string]any:
		now, _ := is.(map[string]any)
		for name, value := range was {
			lost = append(lost, kept(at+"."+name, value, now[name])...)
		}
	case []any:
		now, _ := is.([]any)
		for i, value := range was {
			if i >= len(now) {
				return append(lost, fmt.Sprintf("%s: got %d, want %d", at, len(now), len(was)))
			}
			lost = append(lost, kept(fmt.Sprintf("%s[%d]", at, i), value, now[i])...)
		}
	default:
		if !reflect.DeepEqual(was, is) {
			lost = append(lost, fmt.Sprintf("%s: got %v, want %v", at, is, was))
		}
	}
	return lost
}

// cluster is one on which nothing is left of what the release has done, and the
// variables that tell the service of it.
func (r *released) cluster(t *testing.T) (sim *pvesim.Sim, environ []string) {
	t.Helper()
	nodes := []string{"pve1", "pve2"}
	sim, err := pvesim.New(pvesim.Options{Nodes: nodes, Seed: 1})
	must(t, err)
	t.Cleanup(sim.Close)
	must(t, simcluster.SeedGuests(sim, nodes, 20))
	secret, err := simcluster.GrantAccess(sim)
	if err == nil {
		err = os.WriteFile(r.path("proxmox-token-secret"), []byte(secret+"\n"), 0o600)
	}
	must(t, err)
	server, err := sim.Start(pvesim.Listen{Addr: "127.0.0.1:0", Plain: true})
	must(t, err)
	t.Cleanup(func() { _ = server.Close() })
	environ = []string{"WRIT_HOST_PROXMOX_URL=" + server.URL, "WRIT_HOST_PROXMOX_TOKEN_ID=" + simcluster.TokenID}
	if filepath.Base(r.dir) == "attempts" {
		password := r.path("proxmox-password")
		must(t, os.WriteFile(password, []byte(simcluster.AddServiceUser(sim)+"\n"), 0o600))
		environ = append(environ, "WRIT_HOST_PROXMOX_USER="+simcluster.ServiceUser, "WRIT_HOST_PROXMOX_PASSWORD_FILE="+password,
			"WRIT_HOST_PROXMOX_ROLE_PREFIX="+proxmox.DefaultRolePrefix)
	}
	return sim, environ
}

// unpack puts the files of an archive into a folder.
func unpack(archive, dir string) error {
	f, err := os.Open(archive)
	if err != nil {
		return err
	}
	defer f.Close()
	unzipped, err := gzip.NewReader(f)
	if err != nil {
		return err
	}
	for files := tar.NewReader(unzipped); ; {
		h, err := files.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		path := filepath.Join(dir, filepath.FromSlash(h.Name))
		if h.FileInfo().IsDir() {
			err = os.Mkdir(path, 0o700)
		} else {
			var data []byte
			if data, err = io.ReadAll(files); err == nil {
				err = os.WriteFile(path, data, 0o600)
			}
		}
		if err != nil {
			return err
		}
	}
}
