//go:build slow || long

package commands

import (
	"crypto/ed25519"
	"crypto/rand"
	"maps"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"
	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/signedop/passkeytest"
)

// docs/policy.md is the reference of the policy. These tests put its examples before writ policy
// check and the gate, and compare its tables with the program.

const (
	ordersTable = "| order | role | asked for by | signed by | the gate |\n| --- | --- | --- | --- | --- |\n"
)

var (
	yamlBlock   = regexp.MustCompile("(?s)```yaml\n(version: 1\n.*?)```\n")
	inBackticks = regexp.MustCompile("`([^`]+)`")
	aKey        = regexp.MustCompile(`(ssh-ed25519|sk-ecdsa-sha2-nistp256@openssh\.com) AAAA… ((\w+)@\w+)`)
	orderForm   = regexp.MustCompile("^`([a-z-]+)` of (\\S+?)(?: in pool (\\w+))?(?: on (\\w+))?(?: tagged (\\w+))?$")
	membersHead = regexp.MustCompile("(?m)^\\| (?:at the top|in `([^`]+)`) \\| default \\| is \\|\n\\| --- \\| --- \\| --- \\|\n")
)

// companyOrders check the example of a company, which has no table of orders on the page.
var companyOrders = [][]string{
	{"`guest-destroy` of 205 in pool test on pve3", "developer", "alice", "alice", "allows it"},
	{"`guest-destroy` of 205 in pool test on pve1", "developer", "alice", "alice", "`out-of-scope`"},
	{"`guest-destroy` of 301 in pool production", "operator", "carol", "alice, bob (passkey)", "allows it"},
	{"`guest-destroy` of 301 in pool production", "operator", "carol", "alice (passkey), bob (passkey)", "`quorum-not-met`"},
	{"`backup-delete` of backups:backup/vzdump-qemu-301.vma.zst", "operator", "carol", "alice, bob", "allows it"},
	{"`guest-destroy` of 401 in pool ci", "automation", "terraform, by a standing order", "alice, bob", "allows it"},
	{"`backup-create` of 301 in pool production", "", "nightly", "", "allows it"},
	{"`guest-start` of 301 in pool production", "", "ci", "", "`not-permitted`"},
}

// tableRows returns the cells of a table whose rows begin a text.
func tableRows(text string) (rows [][]string) {
	text, _, _ = strings.Cut(text, "\n\n")
	for line := range strings.Lines(text) {
		cells := strings.Split(strings.Trim(strings.TrimSpace(line), "|"), "|")
		for i := range cells {
			cells[i] = strings.TrimSpace(cells[i])
		}
		rows = append(rows, cells)
	}
	return rows
}

// A documentedPolicy is an example of the page, with keys in the place of AAAA….
type documentedPolicy struct {
	text    string
	signers map[string]signedop.Signer // by name, and by name with (passkey) behind
	orders  [][]string
}

func documentedPolicies(t *testing.T) (page string, all []documentedPolicy) {
	t.Helper()
	page = read(t, filepath.Join(repository, "docs", "policy.md"))
	for _, at := range yamlBlock.FindAllStringSubmatchIndex(page, -1) {
		p := documentedPolicy{signers: make(map[string]signedop.Signer)}
		p.text = aKey.ReplaceAllStringFunc(page[at[2]:at[3]], func(line string) string {
			m := aKey.FindStringSubmatch(line)
			if m[1] != ssh.KeyAlgoED25519 {
				k, err := passkeytest.New("writ.example.org", "https://writ.example.org")
				must(t, err)
				p.signers[m[3]+" (passkey)"] = k
				return k.Line() + " " + m[2]
			}
			_, private, err := ed25519.GenerateKey(rand.Reader)
			must(t, err)
			s, err := ssh.NewSignerFromKey(private)
			must(t, err)
			if p.signers[m[3]], err = signedop.NewSSHSigner(s); err != nil {
				t.Fatal(err)
			}
			return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(s.PublicKey()))) + " " + m[2]
		})
		after := page[at[1]:]
		if next := yamlBlock.FindStringIndex(after); next != nil {
			after = after[:next[0]]
		}
		p.orders = companyOrders
		if _, table, ok := strings.Cut(after, ordersTable); ok {
			p.orders = tableRows(table)
		}
		all = append(all, p)
	}
	if len(all) < 2 {
		t.Fatalf("got %d policies, want those of the page", len(all))
	}
	return page, all
}

func TestPolicyDocExamples(t *testing.T) {
	t.Parallel()
	_, all := documentedPolicies(t)
	for _, p := range all {
		path := writtest.File(t, "policy.yaml", p.text)
		if said := mustRun(t, "policy", "check", path); strings.Contains(said, "Warning") {
			t.Errorf("got %s\nwant no warning of\n%s", said, p.text)
		}
		file, err := config.ReadPolicy(path)
		must(t, err)
		policy, err := file.Compile(1)
		must(t, err)
		allowed, refused := 0, 0
		for _, row := range p.orders {
			d := p.decide(t, policy, row)
			want := row[4]
			switch {
			case want == "allows it" && d.Allowed():
				allowed++
			case want == "`"+string(d.Reason)+"`" && !d.Allowed():
				refused++
			default:
				t.Errorf("%s: the gate says %s (%s)", strings.Join(row, " | "), d.Reason, d.Detail)
			}
		}
		if allowed == 0 || refused == 0 {
			t.Errorf("%d orders are allowed and %d refused by the policy, want one of each\n%s", allowed, refused, p.text)
		}
	}
}

// decide asks the gate about an order as a row of the page tells it.
func (p documentedPolicy) decide(t *testing.T, policy *gate.Policy, row []string) gate.Decision {
	t.Helper()
	m := orderForm.FindStringSubmatch(row[0])
	if m == nil {
		t.Fatalf("%q is no order that the test can make", row[0])
	}
	class, target, askedBy := op.Class(m[1]), m[2], row[2]
	site := gate.Site{Agent: "lab", Ledger: "3f9c2ab41d6e4a70"}
	facts := op.Facts{Found: true, Pool: m[3], Node: "pve1", Storages: []string{"local-lvm"}}
	if m[4] != "" {
		facts.Node = m[4]
	}
	if m[5] != "" {
		facts.Tags = []string{m[5]}
	}

	doc := writtest.Order()
	for _, o := range writtest.Orders() {
		if o.Class == class {
			doc = o
			break
		}
	}
	doc.Target.Node = facts.Node
	if vmid, err := strconv.Atoi(target); err == nil {
		doc.Target.Guest = &op.Guest{Type: op.QEMU, VMID: vmid}
	} else {
		doc.Target.Volume = target
		storage, _, _ := strings.Cut(target, ":")
		facts.Storages = []string{storage}
	}
	now := doc.NotBefore.Add(time.Minute)

	if class.Benign() {
		in := op.Intent{Class: class, Target: doc.Target}
		switch class { //nolint:exhaustive // the others have nothing they must say
		case op.SnapshotCreate:
			in.Params.Snapshot = "nightly"
		case op.BackupCreate:
			in.Params.Storage = "backups"
		}
		return decided(now, policy, site, gate.Submission{Intent: in, Caller: askedBy}, facts)
	}

	var signers []signedop.Signer
	for name := range strings.SplitSeq(row[3], ", ") {
		if name == "" {
			continue
		}
		s := p.signers[name]
		if s == nil {
			t.Fatalf("%s has no such key in\n%s", name, p.text)
		}
		signers = append(signers, s)
	}
	client, standing := strings.CutSuffix(askedBy, ", by a standing order")
	doc.Role, doc.RequestedBy = row[1], client
	if !standing {
		raw, err := signedop.Seal(doc, signers...)
		must(t, err)
		return decided(now, policy, site, gate.Submission{Intent: doc.Intent(), Envelope: raw}, facts)
	}

	order := signedop.StandingOrder{
		Version: signedop.StandingOrderVersion, Nonce: "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa",
		Audience: doc.Audience, Client: client, Role: doc.Role, RequestedBy: "erin",
		Classes: []op.Class{class}, On: signedop.On{VMIDs: []string{target}}, Limits: []signedop.Limit{{Ops: 10}},
		NotBefore: doc.NotBefore, ExpiresAt: doc.NotBefore.AddDate(0, 0, 30), Reason: "nightly CI",
	}
	signed, err := signedop.SealStandingOrder(order, signers...)
	must(t, err)
	record := gate.StandingRecord{}
	if record.Order, err = signedop.ParseStandingOrder(signed); err != nil {
		t.Fatal(err)
	}
	doc.StandingOrder, doc.NotBefore, doc.ExpiresAt = order.Nonce, now, now.Add(gate.LaunchWithin)
	raw, err := signedop.Seal(doc)
	must(t, err)
	u, err := signedop.Parse(raw)
	must(t, err)
	use := gate.StandingUse{Nonce: doc.Nonce, Document: u.Digest(), At: now}
	if use.Destroys, err = gate.Destroyed(doc); err != nil {
		t.Fatal(err)
	}
	record = record.With(use)
	return decided(now, policy, site, gate.Submission{Intent: doc.Intent(), Envelope: raw, Standing: &record}, facts)
}

func decided(now time.Time, policy *gate.Policy, site gate.Site, s gate.Submission, facts op.Facts) gate.Decision {
	a, d := gate.Authenticate(now, policy, site, s)
	if a == nil {
		return d
	}
	return gate.Permit(now, policy, site, a, facts)
}

func TestPolicyDocReasons(t *testing.T) {
	t.Parallel()
	page, _ := documentedPolicies(t)
	_, section, _ := strings.Cut(page, "\n## If a writ is refused\n")
	reasons := regexp.MustCompile("`([a-z-]+)`").FindAllStringSubmatch(section, -1)
	if len(reasons) == 0 {
		t.Fatal("docs/policy.md lists no refusals")
	}
	for _, m := range reasons {
		if !gate.Reason(m[1]).Known() {
			t.Errorf("docs/policy.md lists %s, for which the gate refuses nothing", m[1])
		}
	}
}

// membersOf lists the members of a part of the policy, those of its parts under names with dots.
// Parts with a table of their own are left to that.
func membersOf(t reflect.Type, before string, tables map[reflect.Type]string) (names []string) {
	for _, f := range files.YAMLFields(t) {
		name, inside := files.JoinKey(before, f.Name), f.Type
		for inside.Kind() == reflect.Slice || inside.Kind() == reflect.Map {
			inside = inside.Elem()
		}
		if inside.Kind() == reflect.Struct && tables[inside] == "" && f.Type == inside {
			names = append(names, membersOf(inside, name, tables)...)
			continue
		}
		names = append(names, name)
	}
	return names
}

// memberKind is what a member holds, by its name with dots.
func memberKind(t reflect.Type, name string) reflect.Kind {
	first, rest, below := strings.Cut(name, ".")
	for _, f := range files.YAMLFields(t) {
		if f.Name == first && below {
			return memberKind(f.Type, rest)
		} else if f.Name == first {
			return f.Type.Kind()
		}
	}
	return reflect.Invalid
}

func TestPolicyDocIsComplete(t *testing.T) {
	t.Parallel()
	page, all := documentedPolicies(t)
	tables := map[reflect.Type]string{
		reflect.TypeFor[gate.PolicyDocument](): "", reflect.TypeFor[gate.Key](): "people.NAME.keys[]",
		reflect.TypeFor[gate.Role](): "roles.NAME",
		reflect.TypeFor[gate.Rule](): "roles.NAME.allow[]", reflect.TypeFor[gate.BenignRule](): "benign[]",
		reflect.TypeFor[gate.PowerRule](): "without_approval[]",
	}
	found := make(map[string]string)
	for _, at := range membersHead.FindAllStringSubmatchIndex(page, -1) {
		part := ""
		if at[2] >= 0 {
			part = page[at[2]:at[3]]
		}
		found[part] = page[at[1]:]
	}
	example := all[len(all)-1].text // has all parts
	for part, name := range tables {
		members := membersOf(part, "", tables)
		var got []string
		for _, row := range tableRows(found[name]) {
			for _, m := range inBackticks.FindAllStringSubmatch(row[0], -1) {
				got = append(got, m[1])
				path := files.JoinKey(name, m[1])
				want := map[reflect.Kind]string{reflect.Bool: "`false`", reflect.Int: "`0`"}[memberKind(part, m[1])]
				if want != "" && row[1] != want && row[1] != "required" {
					t.Errorf("docs/policy.md has the default %q for %s, want %s", row[1], path, want)
				}
				if row[1] == "required" && !isRequired(t, example, path) {
					t.Errorf("docs/policy.md calls %s required, but it can be left out", path)
				}
			}
		}
		for _, m := range members {
			parent, _, _ := strings.Cut(m, ".")
			if !slices.Contains(got, m) && (name == "roles.NAME.allow[]" || !slices.Contains(got, parent)) {
				t.Errorf("docs/policy.md has no row for %s in %q: add one", m, name)
			}
		}
		for _, m := range got {
			if !slices.ContainsFunc(members, func(known string) bool { return known == m || strings.HasPrefix(known, m+".") }) {
				t.Errorf("docs/policy.md has a row for %s in %q, which is no member", m, name)
			}
		}
	}
	if want := "| `clock_skew` | `" + gate.DefaultClockSkew.String() + "` |"; !strings.Contains(page, want) {
		t.Errorf("docs/policy.md has another default than %s", want)
	}
}

// isRequired reports whether a policy is rejected without a member, in the first part that has it.
func isRequired(t *testing.T, policy, path string) bool {
	t.Helper()
	var tree map[string]any
	must(t, yaml.Load([]byte(policy), &tree))
	if !removed(tree, strings.Split(path, ".")) {
		t.Fatalf("the policy has no %s", path)
	}
	text, err := yaml.Dump(tree)
	must(t, err)
	said, code := runs(t, "policy", "check", writtest.File(t, "policy.yaml", string(text)))
	if code != 0 && !strings.Contains(said, "problem") {
		t.Fatal(said)
	}
	return code != 0
}

func removed(tree map[string]any, path []string) bool {
	name, list := strings.CutSuffix(path[0], "[]")
	if len(path) == 1 {
		_, there := tree[name]
		delete(tree, name)
		return there
	}
	var inside []any
	switch {
	case list:
		inside, _ = tree[name].([]any)
	case name == "NAME":
		for _, key := range slices.Sorted(maps.Keys(tree)) {
			inside = append(inside, tree[key])
		}
	default:
		inside = []any{tree[name]}
	}
	return slices.ContainsFunc(inside, func(v any) bool {
		next, ok := v.(map[string]any)
		return ok && removed(next, path[1:])
	})
}
