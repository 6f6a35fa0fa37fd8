//go:build slow || long

package commands

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/signedop/passkeytest"
	"github.com/writ-pve/writ/internal/golden"
)

func TestExpectSeen(t *testing.T) {
	t.Parallel()
	ctime := int64(1795426571)
	vm := op.Observed{
		Found: true, Type: op.QEMU, VMID: 105, Node: "pve1", Name: "web-3", SMBIOSUUID: "5c6f2d3e-6b1a-4f5e-9d57-1f0c8d9a7b42",
		VMGenID: "0b9e2d3e-6b1a-4f5e-9d57-1f0c8d9a7b42", CTime: ctime, MACs: []string{"BC:24:11:00:00:01"},
		Volumes: []string{"local-lvm:vm-105-disk-0"}, Digest: "da39a3ee5e6b4b0d3255bfef95601890afd80709", Status: "stopped",
	}
	container := op.Observed{
		Found: true, Type: op.LXC, VMID: 106, Node: "pve1", Name: "cache", Digest: vm.Digest, Status: "running",
	}
	marked := container
	marked.WritID = "00112233445566778899aabbccddeeff"
	cases := []struct {
		name   string
		seen   op.Observed
		strict bool
		want   signedop.Expect
	}{
		{"a virtual machine by its identity and disks", vm, false, signedop.Expect{
			Name: "web-3", SMBIOSUUID: vm.SMBIOSUUID, VMGenID: vm.VMGenID, CTime: &ctime, Volumes: vm.Volumes,
		}},
		{"strictly, by all that was read", vm, true, signedop.Expect{
			Name: "web-3", SMBIOSUUID: vm.SMBIOSUUID, VMGenID: vm.VMGenID, CTime: &ctime, Volumes: vm.Volumes,
			MACs: vm.MACs, Digest: vm.Digest, Status: "stopped",
		}},
		{"a container without disks and network by its config", container, false, signedop.Expect{
			Name: "cache", Volumes: []string{}, MACs: []string{}, Digest: vm.Digest,
		}},
		{"a marked container by its mark, so that its config may change", marked, false, signedop.Expect{
			Name: "cache", Volumes: []string{}, MACs: []string{}, WritID: marked.WritID,
		}},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			d := testDocument()
			d.Target.Guest = &op.Guest{Type: c.seen.Type, VMID: c.seen.VMID}
			d.Expect = signedop.ExpectSeen(d.Intent(), c.seen, c.strict)
			if !reflect.DeepEqual(d.Expect, c.want) {
				t.Errorf("got %+v, want %+v", d.Expect, c.want)
			}
			if err := d.Check(); err != nil {
				t.Errorf("a document that expects it: %v, want none", err)
			}
		})
	}
}

func TestDescribe(t *testing.T) {
	t.Parallel()
	yes, ctime := true, int64(1795426571)
	now := time.Date(2026, 11, 23, 9, 30, 0, 0, time.UTC)
	vm := testDocument()
	vm.Params.Purge = &yes
	vm.Expect = signedop.Expect{
		Name: "web-3", SMBIOSUUID: vm.Expect.SMBIOSUUID, VMGenID: "0b9e2d3e-6b1a-4f5e-9d57-1f0c8d9a7b42", CTime: &ctime,
		Volumes: []string{"local-lvm:vm-105-disk-0", "nas:vm-105-disk-1"},
	}
	container := testDocument()
	container.Target.Guest = &op.Guest{Type: op.LXC, VMID: 106}
	container.Params.Force = &yes
	container.Expect = signedop.Expect{
		Name: "cache", Volumes: []string{}, MACs: []string{}, WritID: "00112233445566778899aabbccddeeff", Status: "running",
	}
	stop := testDocument()
	stop.Class = op.GuestStop
	var got bytes.Buffer
	for _, c := range []struct {
		name string
		d    signedop.Document
		now  time.Time
	}{
		{"a virtual machine and what goes with it", vm, now},
		{"a running container without disks, two weeks too early", container, now.Add(-14*24*time.Hour + time.Minute)},
		{"a stop, too late", stop, now.Add(24 * time.Hour)},
	} {
		fmt.Fprintf(&got, "# %s\n\n", c.name)
		writfile.Describe(&got, c.d, c.now)
		fmt.Fprintln(&got)
	}
	golden.Compare(t, "testdata/describe.txt", got.String())
}

func testDocument() signedop.Document { return writtest.Order() }

// It compares them for every subset of six keys.
func TestInspectAgreesWithGate(t *testing.T) {
	now := time.Date(2026, 11, 23, 9, 30, 0, 0, time.UTC)
	owners := []string{"alice", "bob", "bob", "carol", "dave", "mallory"} // dave holds nothing, mallory is not enrolled
	policy := gate.PolicyDocument{
		Version: 1, People: map[string]gate.Person{},
		Roles: map[string]gate.Role{"operator": {
			Holders: []string{"alice", "bob", "carol"}, Quorum: 2, MaxLifetime: "24h",
			Allow: []gate.Rule{{Classes: []op.Class{op.GuestDestroy}, On: gate.On{VMIDs: []string{"105"}}}},
		}},
	}
	var signers []signedop.Signer
	for i, owner := range owners {
		signer, line := testSigner(t, owner)
		signers = append(signers, signer)
		k := gate.Key{Key: line, Format: "ssh"}
		if i == 3 {
			k.RevokedAt = "2026-11-23T09:15:00Z"
		}
		if owner != "mallory" {
			p := policy.People[owner]
			p.Keys = append(p.Keys, k)
			policy.People[owner] = p
		}
	}
	for _, requester := range []string{"alice", "bob", "erin"} {
		for _, counts := range []bool{false, true} {
			role := policy.Roles["operator"]
			role.RequesterCounts = counts
			policy.Roles["operator"] = role
			compiled, err := gate.Compile(policy, 1)
			must(t, err)
			for set := range 1 << len(signers) {
				name := fmt.Sprintf("requested by %s (counts: %t), signed by set %06b", requester, counts, set)
				d := testDocument()
				d.RequestedBy = requester
				checkAgreement(t, name, now, compiled, d, subset(signers, set))
			}
		}
	}
}

func subset(signers []signedop.Signer, set int) []signedop.Signer {
	var some []signedop.Signer
	for i, s := range signers {
		if set&(1<<i) != 0 {
			some = append(some, s)
		}
	}
	return some
}

func checkAgreement(t *testing.T, name string, now time.Time, policy *gate.Policy, d signedop.Document, signers []signedop.Signer) {
	t.Helper()
	raw, err := signedop.Seal(d, signers...)
	must(t, err)
	file, err := writfile.ParseFile(raw)
	must(t, err)
	authentic, refusal := gate.Authenticate(now, policy, gate.Site{Agent: "lab", Ledger: "3f9c2ab41d6e4a70"},
		gate.Submission{Intent: d.Intent(), Envelope: raw})
	var people []string
	views := writfile.CheckSignatures(now, policy, file)
	for _, v := range views {
		if *v.Counts == (v.Note != "") {
			t.Errorf("%s: %+v: a signature counts, or there is a note why not", name, v)
		}
		if *v.Counts && !slices.Contains(people, v.Person) {
			people = append(people, v.Person)
		}
	}
	if len(views) != len(signers) || (len(people) >= 2) != (authentic != nil) {
		t.Errorf("%s: inspect counts %q of %d signatures, the gate says %q %s", name, people, len(views), refusal.Reason, refusal.Detail)
	}
}

// Signed documents have exactly one form for each duration.
func TestStandingOrderLimitsAcceptAnyDuration(t *testing.T) {
	t.Parallel()
	key := filepath.Join(t.TempDir(), "alice.key")
	mustRun(t, "keygen", "--no-passphrase", "--out", key)
	for per, want := range map[string]string{
		"1d": "3 per day", "24h": "3 per day", "2w": "3 in 14 days", "1w2d": "3 in 9 days",
		"1d12h": "3 in 1 day 12 hours", "1h30m": "3 in 1 hour 30 minutes",
		"90s": "is not a time", "5": "is not a time", "1y": "is not a time", "-1d": "is not a time",
	} {
		terms := writtest.File(t, "terms.yaml",
			"client: terraform\nclasses: [guest-destroy]\non: {vmids: [100-199]}\nonly: {own: true}\nlimits: [{ops: 3, per: "+per+"}]\n")
		said, _ := runs(t, "sign", "--standing", terms, "--audience", "lab/3f9c2ab41d6e4a70", "--requested-by", "alice", "--reason", "x",
			"--key", key, "--yes", "--out", filepath.Join(t.TempDir(), "x"))
		if !strings.Contains(said, want) {
			t.Errorf("per: %s: %s, want %q", per, said, want)
		}
	}
}

// Passkey signatures are attached to files, and off_web requires one signature with another key.
func TestPasskeySignatures(t *testing.T) {
	const page = "https://writ.example.org:7420"
	dir := t.TempDir()
	path := func(name string) string { return filepath.Join(dir, name) }
	write := func(name, text string) {
		must(t, os.WriteFile(path(name), []byte(text), 0o600))
	}
	writ := func(code int, want string, args ...string) {
		t.Helper()
		var out bytes.Buffer
		if got := run(t.Context(), args, strings.NewReader(""), &out, &out); got != code || !strings.Contains(out.String(), want) {
			t.Fatalf("writ %v: got exit code %d, want %d and %q in:\n%s", args, got, code, want, out.String())
		}
	}
	raw, err := signedop.Seal(testDocument())
	must(t, err)
	write("x.writ", string(raw))
	pae, err := signedop.PAEOf(raw)
	must(t, err)
	people := "version: 1\npeople:\n"
	enrolled := make(map[string]string)
	for _, person := range []string{"bob", "carol"} {
		p, err := passkeytest.New("writ.example.org", page)
		must(t, err)
		blob, err := p.Sign(pae)
		must(t, err)
		sig, err := sshsig.ParseSignature(blob)
		must(t, err)
		write(person+".pub", p.Line())
		write(person+".sig", string(sshsig.Armor(sig)))
		enrolled[person] = p.Key().Fingerprint
		people += "  " + person + ":\n    keys:\n      - {key: " + p.Line() + ", format: webauthn, origins: [\"" + page + "\"]}\n"
	}
	off, line := testSigner(t, "carol")
	write("policy.yaml", people+"      - {key: "+line+`, format: ssh}
roles:
  operator:
    holders: [bob, carol]
    quorum: 2
    off_web: 1
    max_lifetime: 24h
    allow: [{classes: [guest-destroy], on: {vmids: [100-199]}}]
`)
	writ(0, "Passkey "+enrolled["bob"]+" of bob signs on "+page, "policy", "check", path("policy.yaml"))

	attach := func(person string, more ...string) []string {
		return append([]string{
			"cosign", path("x.writ"), "--attach", path(person + ".sig"), "--key-pub", path(person + ".pub"), "--format", "webauthn",
		}, more...)
	}
	writ(2, "a passkey signs on a web page, not here", "cosign", path("x.writ"), "--key", path("bob.pub"), "--format", "webauthn", "--yes")
	writ(2, "can't be used there", attach("bob", "--origin", "https://example.net")...)
	writ(1, "signed on a page of", attach("bob")...)
	writ(0, "it holds 1 now", attach("bob", "--origin", page)...)
	writ(0, "it holds 2 now", attach("carol", "--origin", page)...)
	inspect := []string{"inspect", path("x.writ"), "--policy", path("policy.yaml"), "--at", "2026-11-23T09:30:00Z"}
	writ(1, "requires 1 person to sign off the web", inspect...)

	raw, err = os.ReadFile(path("x.writ"))
	must(t, err)
	if raw, err = signedop.Cosign(raw, off); err != nil {
		t.Fatal(err)
	}
	write("x.writ", string(raw))
	writ(0, "ACCEPTED", inspect...)
	writ(0, off.Key().Fingerprint+": carol, counts", inspect...)
}

var madeKeys byte

// testSigner creates a key of format ssh, another one at each call and the same
// ones in each run.
func testSigner(t *testing.T, comment string) (signedop.Signer, string) {
	t.Helper()
	madeKeys++
	seed := sha256.Sum256([]byte{madeKeys})
	private := ed25519.NewKeyFromSeed(seed[:])
	public, ok := private.Public().(ed25519.PublicKey)
	if !ok {
		t.Fatal("not an Ed25519 key")
	}
	line, err := writfile.PublicLine(public, comment)
	must(t, err)
	inner, err := ssh.NewSignerFromKey(private)
	must(t, err)
	signer, err := signedop.NewSSHSigner(inner)
	must(t, err)
	return signer, line
}

// The golden file shows what signers read.
func TestDescribeEveryClass(t *testing.T) {
	t.Parallel()
	told := make(map[op.Class]bool)
	var got bytes.Buffer
	for _, d := range writtest.Orders() {
		if err := d.Check(); err != nil {
			t.Errorf("%s on %s: %v, want an order that can be given", d.Class, d.Target, err)
		}
		told[d.Class] = true
		fmt.Fprintf(&got, "# %s on %s\n\n", d.Class, d.Target)
		var text bytes.Buffer
		writfile.Describe(&text, d, d.NotBefore.Add(30*time.Minute))
		head, _, ok := strings.Cut(text.String(), "  Reason  ") // what follows is the same of each
		if !ok {
			t.Fatalf("%s: no reason in\n%s", d.Class, &text)
		}
		got.WriteString(head)
	}
	for _, c := range op.Orderable() {
		if told[c] == c.Benign() {
			t.Errorf("%s: told is %t, want every class that is signed, and no other", c, told[c])
		}
	}
	golden.Compare(t, "testdata/describe_classes.txt", got.String())
}

func TestSignExplainsMissingIdentity(t *testing.T) {
	w := newDoctorWorld(t)
	setUpByDoctor(w)
	g, err := w.Sim.AddGuest(pvesim.Guest{Node: "pve2", Config: map[string]string{"smbios1": "", "vmgenid": "0"}})
	must(w.T, err)
	w.Sim.EditGuest(g.VMID, map[string]string{"meta": ""})
	want := fmt.Sprintf("qm set %d --vmgenid 1", g.VMID)
	order := []string{
		"sign", "--audience", "lab/3f9c2ab41d6e4a70", "--qemu", fmt.Sprint(g.VMID), "--requested-by",
		"alice", "--reason", "old", "--key", w.Path("alice.key"), "--yes", "--out", w.Path("x.writ"),
	}
	for name, more := range map[string][]string{
		"by the host": {"--config", w.Path(config.FileName)},
		"offline":     {"--node", "pve2", "--no-volumes"},
	} {
		t.Run(name, func(t *testing.T) {
			if _, errs := outputsOf(t, console.ExitFailed, append(order, more...)...); !strings.Contains(errs, want) {
				t.Errorf("got %s, want it to name %s", errs, want)
			}
		})
	}
	out := outputOf(w.T, console.ExitOK, "plan", "--config", w.Path(config.FileName), "--qemu", fmt.Sprint(g.VMID))
	if !strings.Contains(out, want) {
		t.Errorf("plan: got\n%s\nwant it to name %s", out, want)
	}
}

func TestCosignNamesTheFixForTooManyFiles(t *testing.T) {
	args := strings.Fields("cosign --key bob.key --yes" + strings.Repeat(" a.writ", 101))

	said, code := runs(t, args...)

	if code != 2 || !strings.Contains(said, "101 files, but one signature covers at most 100: split them") {
		t.Errorf("got exit code %d and %q, want the limit and the fix", code, said)
	}
}
