//go:build slow || long

package commands

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"mime/quotedprintable"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections/audit"
)

// exportWithRollback also has retries, failures and resolutions.
var exportWithRollback = filepath.Join(repository, "projections", "audit", "testdata", "export.ndjson")

// variedExport has requests, voids, a keep, seals, and a destroy in the recycle bin under a standing order.
func variedExport(t *testing.T) string {
	t.Helper()
	var export bytes.Buffer
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewUndoWorld(t)
		w.AllowRemovals("terraform@pve!tf", "10s")
		w.Remove(105)
		w.Keep(105)
		w.Remove(911)
		clocktest.Pass(5 * time.Minute)

		_, err := audit.NewExporter(&export, w.Service.Store.LedgerID(), eventstore.Cursor{}).Export(t.Context(), w.Service.Store, nil)
		must(t, err)
	})
	return export.String()
}

type forgedEvent struct {
	Position   uint64 `json:"position"`
	Stream     string `json:"stream"`
	Revision   uint64 `json:"revision"`
	ID         string `json:"id"`
	Type       string `json:"type"`
	RecordedAt string `json:"recorded_at"`
	Data       []byte `json:"data"`
	Metadata   []byte `json:"metadata"`
}

// A forgery is an export that a test changes.
type forgery struct {
	t      *testing.T
	Ledger string `json:"ledger"`
	events []forgedEvent
}

func newForgery(t *testing.T, export string) *forgery {
	t.Helper()
	lines := slices.Collect(strings.Lines(export))
	f := &forgery{t: t, events: make([]forgedEvent, len(lines)-2)}
	must(t, json.Unmarshal([]byte(lines[0]), f))
	for i := range f.events {
		must(t, json.Unmarshal([]byte(lines[i+1]), &f.events[i]))
	}
	return f
}

// last returns the newest event of a type whose data has a text.
func (f *forgery) last(typ, text string) *forgedEvent {
	for i, e := range slices.Backward(f.events) {
		if e.Type == typ && bytes.Contains(e.Data, []byte(text)) {
			return &f.events[i]
		}
	}
	f.t.Fatalf("the export has no %s with %s", typ, text)
	return nil
}

func (f *forgery) edit(typ, pattern, replacement string) *forgery {
	for i, e := range f.events {
		if e.Type == typ {
			f.events[i].Data = regexp.MustCompile(pattern).ReplaceAll(e.Data, []byte(replacement))
		}
	}
	return f
}

// claimEarly dates the newest claim before its document becomes valid.
func (f *forgery) claimEarly(by time.Duration) *forgery {
	claim := f.last("OpStarted", "")
	var started op.Started
	must(f.t, op.Unmarshal(claim.Data, &started))
	writ, err := signedop.Parse(started.Envelope)
	must(f.t, err)

	at := writ.UnverifiedDocument().NotBefore.Add(-by)
	claim.Data = regexp.MustCompile(`"at":"[^"]*"`).ReplaceAll(claim.Data, fmt.Appendf(nil, `"at":%q`, at.Format(time.RFC3339)))
	return f
}

// drop removes the events of some types or streams.
func (f *forgery) drop(names ...string) *forgery {
	f.events = slices.DeleteFunc(f.events, func(e forgedEvent) bool {
		return slices.Contains(names, e.Type) || slices.Contains(names, e.Stream)
	})
	return f
}

// repeat appends the events of one stream, from a revision on, to another.
func (f *forgery) repeat(from string, revision uint64, to string) *forgery {
	for _, e := range f.events {
		if e.Stream == from && e.Revision >= revision {
			e.Stream = to
			e.Position = f.events[len(f.events)-1].Position + 1
			f.events = append(f.events, e)
		}
	}
	return f
}

// rechain computes all chains again.
func (f *forgery) rechain() *forgery {
	tails := make(map[string]op.Tail)
	for i := range f.events {
		e := &f.events[i]
		var metadata op.Metadata
		must(f.t, op.Unmarshal(e.Metadata, &metadata))
		record, tail, err := tails[e.Stream].Seal(f.Ledger, e.Stream, metadata.Correlation, e.Type, e.Data)
		must(f.t, err)

		tails[e.Stream] = tail
		e.Revision, e.ID, e.Metadata = record.Revision, uuid.UUID(record.ID).String(), record.Metadata
	}
	return f
}

// text returns the export with a matching manifest.
func (f *forgery) text() string {
	var b bytes.Buffer
	fmt.Fprintf(&b, `{"writ_export":1,"ledger":%q,"after":0}`+"\n", f.Ledger)
	for _, e := range f.events {
		must(f.t, json.NewEncoder(&b).Encode(e))
	}

	fmt.Fprintf(&b, `{"manifest":{"ledger":%q,"after":0,"events":%d,"last_position":%d,"unreadable":0,"sha256":%q}}`+"\n",
		f.Ledger, len(f.events), f.events[len(f.events)-1].Position, op.DigestOf(b.Bytes()))
	return b.String()
}

// wantVerdict runs an example, and compares its exit code and last line.
func wantVerdict(t *testing.T, example *exec.Cmd, pattern string) {
	t.Helper()
	out, err := example.CombinedOutput()
	if (err == nil) != strings.HasPrefix(pattern, "PASSED") || !regexp.MustCompile(`(?m)^`+pattern+`.*\n\z`).Match(out) {
		t.Errorf("got %v, want the verdict %s:\n%s", err, pattern, out)
	}
}

// asMail encodes a text as writ's mails are encoded, which wraps a seal.
func asMail(t *testing.T, text string) string {
	t.Helper()
	mail := bytes.NewBufferString("From: writ@example.org\r\nContent-Transfer-Encoding: quoted-printable\r\n\r\n")
	body := quotedprintable.NewWriter(mail)

	_, err := body.Write([]byte(text))
	must(t, err)
	must(t, body.Close())
	return mail.String()
}

// otherEncodings returns an ASCII text in the encodings that the examples don't read, by name.
func otherEncodings(t *testing.T, text string) map[string]string {
	t.Helper()
	var packed bytes.Buffer
	packer := gzip.NewWriter(&packed)

	_, err := packer.Write([]byte(text))
	must(t, err)
	must(t, packer.Close())

	return map[string]string{"gzip": packed.String(), "UTF-16": "\xff\xfe" + strings.Join(strings.Split(text, ""), "\x00") + "\x00"}
}

func buildCheckExport(t *testing.T) (program string) {
	t.Helper()
	program = filepath.Join(t.TempDir(), "check-export")
	source := writtest.File(t, "main.go", read(t, filepath.Join(repository, "docs", "examples", "check-export", "main.go")))
	build := exec.Command("go", "build", "-o", program, source)
	build.Dir = filepath.Dir(source) // outside the module, it only finds the standard library
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return program
}

func TestCheckExportFailsOnUnreadableInput(t *testing.T) {
	program := buildCheckExport(t)
	var out strings.Builder
	run(t.Context(), []string{"audit", "seal", "--export", exportWithRollback}, nil, &out, t.Output())
	seal := out.String()

	afterSoundSeal := func(text string) *exec.Cmd {
		return exec.Command(program, "-seals", writtest.File(t, "seals", seal+text), exportWithRollback)
	}
	inBase64 := base64.StdEncoding.EncodeToString([]byte(seal))
	for _, c := range []struct{ text, verdict string }{
		{seal, `PASSED.*seals \(2\)`},
		{"Content-Transfer-Encoding: BASE64\n\n" + inBase64[:7] + "\n" + inBase64[7:], "FAILED.*base64"},
		{inBase64, "FAILED.*base64"},
		{seal[:9], "FAILED.*can't be read"},
		{seal[:60], "FAILED.*can't be read"},
		{strings.Replace(seal, "v1", "v2", 1), "FAILED.*can't be read"},
		{strings.Replace(seal, "writ-", "Writ–", 1), "FAILED.*can't be read"},
		{strings.ReplaceAll(seal, " ", "=C2=A0"), "FAILED.*can't be read"},
	} {
		wantVerdict(t, afterSoundSeal(c.text), c.verdict)
	}

	for name, text := range otherEncodings(t, seal) {
		wantVerdict(t, afterSoundSeal(text), "FAILED.*"+name)
	}
	for name, export := range otherEncodings(t, read(t, exportWithRollback)) {
		wantVerdict(t, exec.Command(program, writtest.File(t, "export", export)), "FAILED.*"+name)
	}
}

func TestCheckExportAgreesWithAudit(t *testing.T) {
	program := buildCheckExport(t)
	sound := variedExport(t)
	var seal bytes.Buffer
	run(t.Context(), []string{"audit", "seal", "--export", "-"}, strings.NewReader(sound), &seal, t.Output())
	kept := []string{"--seals", writtest.File(t, "seals", seal.String())}
	mailed := []string{"--seals", writtest.File(t, "mail", asMail(t, seal.String()))}
	addressed := []string{"--seals", writtest.File(t, "mail", "To: writ-seals@example.org, writ-seal@example.org\r\n"+asMail(t, seal.String()))}

	forge := func() *forgery { return newForgery(t, sound) }
	destroy := forge().last("OpSucceeded", "guest-destroy").Stream
	otherOp := "op-" + strings.Repeat("a", 32)
	for _, c := range []struct {
		name, export string
		flags        []string
		verdict      string
	}{
		{"sound", sound, kept, "PASSED.*No signatures"},
		{"written again", forge().rechain().text(), kept, "PASSED"},
		{"saved on Windows", "\ufeff" + strings.ReplaceAll(sound, "\n", "\r\n"), kept, "PASSED"},
		{"seal in a mail", sound, mailed, `PASSED.*seals \(1\)`},
		{"mailbox named after seals", sound, addressed, `PASSED.*seals \(1\)`},
		{"final blank line", sound + "\n", kept, "PASSED"},
		{"with a rollback", read(t, exportWithRollback), nil, "PASSED.*Without -seals"},
		{"shortened, without a kept seal", forge().drop("seals").text(), nil, "PASSED"},

		{"no manifest", sound[:strings.Index(sound, `{"manifest"`)], nil, "FAILED.*without a manifest"},
		{"text after the manifest", sound + "\n{}\n", nil, "FAILED.*last line"},
		{"changed line", strings.Replace(sound, `"recorded_at":"20`, `"recorded_at":"21`, 1), nil, "FAILED.*manifest doesn't match"},
		{"changed data", forge().edit("PolicyLoaded", "bob", "carol").text(), nil, "FAILED.*chain"},
		{"missing event", forge().drop("OpLaunching").text(), nil, "FAILED.*chain"},
		{"missing op", forge().drop(destroy).text(), nil, "FAILED.*recorded seal"},
		{"rewritten", forge().edit("OpVoided", `"reason":"`, `${0}x`).rechain().text(), nil, "FAILED.*recorded seal"},
		{"shortened", forge().drop("seals").text(), kept, "FAILED.*your seal"},
		{"skipped step", forge().drop("OpTaskRunning", "seals").rechain().text(), nil, `FAILED.*state "launching"`},
		{"second success", forge().repeat(destroy, 3, destroy).rechain().text(), nil, `FAILED.*state "succeeded"`},
		{"second stream", forge().repeat(destroy, 0, otherOp).rechain().text(), nil, "FAILED.*of the nonce"},
	} {
		t.Run(c.name, func(t *testing.T) {
			path := writtest.File(t, "export", c.export)
			wantVerdict(t, exec.Command(program, append(c.flags, path)...), c.verdict)

			want := console.ExitUnsound
			if strings.HasPrefix(c.verdict, "PASSED") {
				want = console.ExitOK
			}
			var said bytes.Buffer
			if code := run(t.Context(), append([]string{"audit", "verify", "--export", path}, c.flags...), nil, &said, &said); code != want {
				t.Errorf("writ audit verify: got %d, want %d:\n%s", code, want, &said)
			}
		})
	}
}

// The forgeries have new chains, so only the script's other checks can find them.
func TestCheckOpGivesVerdict(t *testing.T) {
	must(t, requireTools("jq", "ssh-keygen", "openssl", "xxd"))
	script, err := filepath.Abs(filepath.Join(repository, "docs", "examples", "check-op.sh"))
	must(t, err)

	varied, restored := variedExport(t), read(t, exportWithRollback)
	v := func() *forgery { return newForgery(t, varied) }
	r := func() *forgery { return newForgery(t, restored) }
	standing := v().last("OpSucceeded", "guest-destroy").Stream
	retried := r().last("OpStarted", `"attempt":2`).Stream
	settled := r().last("OpSucceeded", `"resolution"`).Stream
	afterRestore := r().last("OpStarted", "").Stream

	for _, c := range []struct {
		name    string
		export  *forgery
		stream  string
		verdict string
	}{
		{"standing order", v(), standing, "PASSED.*standing order's terms"},
		{"unsigned", v(), v().last("OpSucceeded", "guest-keep").Stream, "PASSED.*UNSIGNED"},
		{"retry", r(), retried, "PASSED"},
		{"settled", r(), settled, "PASSED"},
		{"after a restore", r(), afterRestore, "PASSED.*rollback"},
		{"signer's clock ahead", r().claimEarly(gate.MaxClockSkew), afterRestore, "PASSED.*clock_skew.* 300 seconds"},

		{"too early", r().claimEarly(gate.MaxClockSkew + time.Second), afterRestore, "FAILED.*while that is valid"},
		{"no such op", r(), "op-00000000", "FAILED.*one such op"},
		{"no standing order", v().drop("StandingMade"), standing, "FAILED.*standing order"},
		{"other audience", r().drop("ledger"), afterRestore, "FAILED.*document"},
		{"other signer", r().edit("OpStarted", "alice", "carol"), retried, "FAILED.*signers"},
		{"unknown format", r().edit("PolicyLoaded", `"raw"`, `"new"`), retried, "FAILED.*signature"},
		{"other key", r().edit("PolicyLoaded", "AAAAI..", "AAAAIAA"), retried, "FAILED.*signature"},
		{"other guest", v().edit("OpLaunching", `"smbios_uuid":"`, "${0}0"), standing, "FAILED.*target"},
		{"no launch", r().drop("OpLaunching"), settled, "FAILED.*may follow"},
	} {
		t.Run(c.name, func(t *testing.T) {
			check := exec.Command("sh", script)
			check.Dir = t.TempDir()
			check.Env = append(os.Environ(),
				"EXPORT="+writtest.File(t, "export", c.export.rechain().text()), "NONCE="+strings.TrimPrefix(c.stream, "op-"))
			wantVerdict(t, check, c.verdict)
		})
	}

	unreadable := otherEncodings(t, restored)
	unreadable["header"] = "\n" + restored
	for cause, export := range unreadable {
		check := exec.Command("sh", script)
		check.Dir = t.TempDir()
		check.Env = append(os.Environ(), "EXPORT="+writtest.File(t, "export", export), "NONCE="+strings.TrimPrefix(settled, "op-"))
		wantVerdict(t, check, "FAILED.*"+cause)
	}
}
