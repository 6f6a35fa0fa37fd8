package class_test

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/golden"
)

// TestEveryClassIsDescribed says by name what a description lacks, and what in it can't be meant.
func TestEveryClassIsDescribed(t *testing.T) {
	var params op.Params
	names := []string{"node", "type", "vmid", "volume", "pool", "volume_group", "disk"}
	for _, f := range params.Fields() {
		names = append(names, f.Name)
	}
	braces := regexp.MustCompile(`(?:^|[^{])\{(\w+)\}`)
	for _, d := range class.All() {
		if d.CarriesCall {
			continue // see TestEveryCallIsDescribed
		}
		t.Run(d.Name+" of "+kindsOf(d), func(t *testing.T) {
			wrong := func(broken bool, what string) {
				t.Helper()
				if broken {
					t.Error(what)
				}
			}
			onGuest := false
			for on, r := range d.Requests {
				onGuest = onGuest || on.IsGuest()
				wrong(r.Method == "" || !strings.HasPrefix(r.Path, "/nodes/{node}/") ||
					(r.Task == "" && d.OrderedBy == ""), "a request has a method, a path on a node and a task")
				texts := []string{r.Path}
				for _, args := range []map[string]string{r.Must, r.May} {
					for _, value := range args {
						texts = append(texts, value)
					}
				}
				for _, m := range braces.FindAllStringSubmatch(strings.Join(texts, " "), -1) {
					wrong(!slices.Contains(names, m[1]), m[0]+" stands for nothing in the request of a "+on.String())
				}
			}
			for _, p := range d.Params {
				wrong(!slices.Contains(names, p.Name), "op.Params has no "+p.Name)
			}
			wrong(d.Order == "" || d.Outcome == "", "Order, Outcome: lists say in a word what is ordered, and what has become of it")
			wrong(len(d.Requests) == 0, "Requests: it acts on nothing")
			wrong(len(d.Needs) == 0, "Needs: something must be true of its target before the launch")
			wrong(onGuest && d.Takes != class.TakesNothing && !d.Requires(class.DisksInPlace),
				"Needs: DisksInPlace, or the guest's volumes aren't checked before they are taken away")
			wrong(len(d.Rights) == 0 && !d.ActsOn(class.Disk), "Rights: a request takes some privilege")
			if d.Benign {
				wrong(d.Takes != class.TakesNothing || d.Stops != "", "a benign class takes nothing away and stops nothing")
				wrong(d.Headline != "" || d.Losses != nil, "a benign class isn't signed, so it has no headline and losses")
				return
			}
			wrong(d.Headline == "" || len(d.Losses) == 0, "Headline, Losses: people read them before they sign")
			wrong(d.Button == "", "Button: approvers read what a person clicked in Proxmox VE")
			wrong(onGuest == (d.Verb == ""), "Verb: a standing order says what it may do to guests, and names other classes")
			wrong(d.MayPass && d.Takes != class.TakesNothing, "MayPass: a call that takes data away needs approval")
			wrong(!onGuest && d.Expects == class.NoSubject, "Expects: nothing would tell its target from the next one of its name")
		})
	}
}

// A description that omits one of these facts looks complete, so each class states them here again.
func TestEveryClassThatInterruptsAGuestStatesItsFacts(t *testing.T) {
	type facts struct{ MayPass, KeepsRun bool }
	stated := map[string]facts{
		"guest-stop": {true, false}, "guest-shutdown": {true, false}, "guest-reboot": {true, false}, "guest-reset": {true, true},
		"backup-offline": {false, false},
	}
	for _, d := range class.All() {
		want, isStated := stated[d.Name]
		interrupts := d.Requires(class.Running) || (d.Stops != "" && d.Takes == class.TakesNothing)
		if got := (facts{d.MayPass, d.KeepsRun}); got != want || isStated != interrupts {
			t.Errorf("%s has %+v: decide both in its description, and add it to this test in domain/class/class_test.go", d.Name, got)
		}
	}
}

func TestEveryCallIsDescribed(t *testing.T) {
	page, err := os.ReadFile("../../docs/classes.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range class.Calls() {
		if !slices.Contains(class.Topics(), c.Topic) || c.Title == "" || c.Headline == "" || len(c.Losses) == 0 {
			t.Errorf("%s %s: a call has a topic, a title, a headline and losses", c.Method, c.Path)
		}
		path := strings.NewReplacer("/qemu/{vmid}/config", "/{type}/{vmid}/config",
			"/lxc/{vmid}/config", "/{type}/{vmid}/config").Replace(c.Path)
		if !regexp.MustCompile("(?m)^\\| `" + string(c.Topic) + "` .*" + c.Method + ".*" + regexp.QuoteMeta(path) + "`").Match(page) {
			t.Errorf("docs/classes.md: the row of topic %s lacks %s %s", c.Topic, c.Method, path)
		}
	}
}

func kindsOf(d *class.Description) string {
	var kinds []string
	for on := range d.Requests {
		kinds = append(kinds, on.String())
	}
	slices.Sort(kinds)
	return strings.Join(kinds, " or ")
}

func TestEveryClassIsDocumented(t *testing.T) {
	golden.CompareSection(t, "../../docs/classes.md", "classes", overview())
	page, err := os.ReadFile("../../docs/classes.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range class.Names() {
		if !regexp.MustCompile(`(?m)^##+ .*\b` + name + `\b`).Match(page) {
			t.Errorf("docs/classes.md: no section is about %s (## %s)", name, name)
		}
	}
}

// overview returns the table in docs/classes.md.
func overview() string {
	var out strings.Builder
	out.WriteString("| class | signature | parameters |\n| --- | --- | --- |\n")
	var listed []string
	for _, d := range class.All() {
		var params []string
		for _, p := range d.Params {
			param := "`" + p.Name + "`"
			if len(p.On) == 1 {
				param += map[class.Kind]string{class.VM: " (qemu)", class.Container: " (lxc)"}[p.On[0]]
			}
			params = append(params, param)
		}
		signature := map[bool]string{false: "signed", true: "benign"}[d.Benign]
		// A class can have a second description, for another kind of target.
		if !slices.Contains(listed, d.Name) {
			listed = append(listed, d.Name)
			fmt.Fprintf(&out, "| `%s` | %s | %s |\n", d.Name, signature, strings.Join(params, ", "))
		}
	}
	return out.String()
}

// The golden file shows reviewers every change of what a class sends to the host, and of the rights that it needs.
func TestEveryClassHasItsCallsAndRights(t *testing.T) {
	golden.Compare(t, "testdata/calls.txt", classTable())
}

// classTable returns each class's calls and rights. Kinds of target that take the same request
// share a row.
func classTable() string {
	var out strings.Builder
	out.WriteString("| class | signature | target | request | task | parameters | fence |\n| --- | --- | --- | --- | --- | --- | --- |\n")
	for _, d := range class.All() {
		type row struct{ targets, tasks []string }
		rows := make(map[string]*row)
		var order []string
		for on := class.VM; on <= class.Disk; on++ {
			r, acts := d.Requests[on]
			if !acts {
				continue
			}
			request := "`" + r.Method + " " + strings.NewReplacer("/qemu/", "/{type}/", "/lxc/", "/{type}/").Replace(r.Path) + "`"
			for _, name := range slices.Sorted(maps.Keys(r.Must)) {
				if _, named := class.Placeholder(r.Must[name]); !named {
					request += " `" + name + "=" + r.Must[name] + "`"
				}
			}
			fence := map[class.Protection]string{class.Respected: "can be confirmed"}[r.Protection]
			// Without a task, only a change of the guest's digest can stop a lost request.
			if _, boundToDigest := d.Param("digest", on); d.Synchronous(on) && boundToDigest {
				fence = "can be confirmed"
			}
			cells := request + " | %s | " + paramsOf(d, on) + " | " + cmp.Or(fence, "never confirmed")
			if rows[cells] == nil {
				rows[cells] = &row{}
				order = append(order, cells)
			}
			rows[cells].targets = append(rows[cells].targets, on.String())
			if r.Task != "" {
				rows[cells].tasks = append(rows[cells].tasks, "`"+r.Task+"`")
			}
		}
		signature := "signed"
		if d.Benign {
			signature = "benign"
		}
		for _, cells := range order {
			fmt.Fprintf(&out, "| `%s` | %s | %s | "+cells+" |\n", d.Name, signature,
				strings.Join(rows[cells].targets, ", "), cmp.Or(strings.Join(slices.Compact(rows[cells].tasks), ", "), "none"))
		}
	}
	out.WriteString("\n| class | rights |\n| --- | --- |\n")
	classes := make(map[string][]string)
	var order []string
	for _, d := range class.All() {
		rights := cmp.Or(rightsOf(d), "`root@pam` only (a single disk)")
		if d.Name == string(op.HostCall) {
			rights = "none: it uses those of its caller"
		}
		if classes[rights] == nil {
			order = append(order, rights)
		}
		classes[rights] = append(classes[rights], "`"+d.Name+"`")
	}
	for _, rights := range order {
		fmt.Fprintf(&out, "| %s | %s |\n", strings.Join(classes[rights], ", "), rights)
	}
	return out.String()
}

func rightsOf(d *class.Description) string {
	on := map[class.Object]string{
		class.OnGuest: "the guest", class.OnBackedUp: "the backed-up guest",
		class.OnStorage: "the storage", class.OnGivenStorage: "`storage`",
		class.OnArchiveStorage: "the archive's storage", class.OnRoot: "`/`",
		class.OnStorages: "`/storage`", class.OnBridges: "bridges", class.OnMappings: "mappings",
	}
	when := map[class.Case]string{
		class.OwnedBackup: "for a backup with a known owner", class.StrayBackup: "for a backup without one",
		class.OthersArchive: "for another guest's archive",
		class.StrayArchive:  "for an archive without a known owner",
		class.RetentionFull: "if the retention is full",
		class.IfGrantable:   "if the service user can grant it", class.RemovingStorages: "with `cleanup_config`",
		class.Starting: "with `start`", class.NewName: "with a machine's `guest_name`", class.NewHostname: "with a container's `guest_name`",
		class.NewMemory: "with `memory`", class.NewProcessors: "with `cores` or `sockets`",
	}
	var all []string
	for _, r := range d.Rights {
		all = append(all, strings.TrimSpace("`"+r.Privilege+"` on "+on[r.On]+" "+when[r.When]))
	}
	return strings.Join(all, "; ")
}

func paramsOf(d *class.Description, on class.Kind) string {
	var all []string
	for _, p := range d.Params {
		if p.On == nil || slices.Contains(p.On, on) {
			all = append(all, "`"+p.Name+"`")
		}
	}
	return strings.Join(all, ", ")
}

// Code that is about one class names it by a constant of package op, which not every class has.
func TestConstantsNameClasses(t *testing.T) {
	source, err := os.ReadFile("../op/class.go")
	if err != nil {
		t.Fatal(err)
	}
	constants := regexp.MustCompile(`(?m)^\t\w+ +Class = "([^"]+)"$`).FindAllSubmatch(source, -1)
	if len(constants) == 0 {
		t.Fatal("domain/op/class.go: no constants found")
	}
	for _, m := range constants {
		if !slices.Contains(class.Names(), string(m[1])) {
			t.Errorf("%s has no description in package class", m[1])
		}
	}
}
