package proxmox_test

import (
	"go/ast"
	"go/parser"
	gotoken "go/token"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/op"
)

// leastRights maps each right that a message may ask people to grant to the task that
// needs it. Objects are written as in messages, with a star for a VMID or a name.
var leastRights = map[string]string{
	"VM.Audit on /vms":                      "look at all guests",
	"VM.Audit on /vms/*":                    "look at a guest",
	"VM.Config.Disk on /vms/*":              "see a guest's disks in the list of a storage",
	"VM.Backup on /vms/*":                   "see a guest's backups in the list of a storage",
	"VM.Config.Options on /vms/*":           "mark or protect a guest, and read a container with environment variables",
	"Datastore.Audit on /storage":           "look at all storages",
	"Datastore.Audit on /storage/*":         "see disks, ISO images and templates in the list of a storage",
	"Datastore.AllocateSpace on /storage/*": "see backups in the list of a storage",
	"Datastore.Allocate on /storage/*":      "see in the list of a storage what belongs to no guest",
	"Pool.Audit on /pool":                   "look at all pools",
	"Pool.Audit on *":                       "look at a pool",
	"Sys.Audit on /access":                  "look at the access control list",
	"Sys.Audit on /access/groups":           "look at users and tokens",
	"Sys.Audit on /nodes":                   "see other users' tasks",
	"Sys.Audit on /nodes/*":                 "read a node's clock and tasks",
	"Sys.Syslog on /":                       "read the cluster's log whole",
}

// advised finds rights in a text, with the object that each is to be given on.
var advised = regexp.MustCompile(`([A-Z][A-Za-z]+(?:\.[A-Z][A-Za-z]+)+) on ((?:/[\w%.-]*)+|%s)`)

// The table has every privilege that a message of the program names.
func TestEveryRightThatIsAdvisedIsTheLeast(t *testing.T) {
	star := regexp.MustCompile(`%[sdq]|\d+$`)
	found := 0
	for _, folder := range []string{
		".", "*", "../../cmd/writ/internal/*", "../../cmd/writ/internal/cli/*", "../../domain/engine", "../httpapi",
	} {
		files, err := filepath.Glob(filepath.Join(folder, "*.go"))
		if err != nil || len(files) == 0 {
			t.Fatalf("%s: %d files, %v", folder, len(files), err)
		}
		for _, file := range files {
			if strings.HasSuffix(file, "_test.go") {
				continue
			}
			set := gotoken.NewFileSet()
			parsed, err := parser.ParseFile(set, file, nil, 0)
			if err != nil {
				t.Fatal(err)
			}
			ast.Inspect(parsed, func(n ast.Node) bool {
				lit, ok := n.(*ast.BasicLit)
				if !ok || lit.Kind != gotoken.STRING {
					return true
				}
				text, err := strconv.Unquote(lit.Value)
				if err != nil {
					t.Fatal(err)
				}
				for _, m := range advised.FindAllStringSubmatch(text, -1) {
					found++
					if right := m[1] + " on " + star.ReplaceAllString(m[2], "*"); leastRights[right] == "" {
						t.Errorf("%s: %q: find out whether anything less is enough, then put it into leastRights: %s",
							set.Position(lit.Pos()), text, right)
					}
				}
				return true
			})
		}
	}
	if found < 10 {
		t.Errorf("found %d messages that name rights, want those there are", found)
	}
}

// weaker lists weaker privileges of the same area.
var weaker = map[string][]string{
	"Datastore.Allocate": {"Datastore.AllocateSpace", "Datastore.Audit"}, "Datastore.AllocateSpace": {"Datastore.Audit"},
	"VM.Backup": {"VM.Audit"}, "VM.Config.Disk": {"VM.Audit"}, "VM.Config.Options": {"VM.Audit"},
}

// Each advised right helps, and no part of it or weaker privilege does.
func TestAdviceHelpsAndNothingLessDoes(t *testing.T) {
	plan := func(t *testing.T, r *proxmoxtest.ClassRig) string {
		t.Helper()
		in := proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.QEMU)
		in.Target.Node = "" // to be looked for
		p, err := r.Host.Plan(t.Context(), in)
		if err != nil {
			return err.Error()
		}
		text := p.Obstacles.String()
		for _, g := range p.Unknown {
			text += "\n" + g.What + ": " + g.Why
		}
		return text
	}
	access := func(t *testing.T, r *proxmoxtest.ClassRig) string {
		t.Helper()
		_, unread, err := r.Host.Access.ReadAccess(t.Context(), func(string) {})
		if err != nil {
			return err.Error()
		}
		return strings.Join(unread, "\n")
	}
	for name, tt := range map[string]struct {
		without []string // privileges that the token lacks
		at      string   // where
		ask     func(*testing.T, *proxmoxtest.ClassRig) string
		says    string // in the line that advises
	}{
		"a guest": {
			[]string{"VM.Audit", "VM.Backup", "VM.Config.Disk", "VM.Config.Options"}, "/vms", plan, "no qemu guest 107 is listed",
		},
		"its backups":    {[]string{"VM.Backup"}, "/", plan, "backups of guest 107 on storage local"},
		"storages":       {[]string{"Datastore.Audit", "Datastore.AllocateSpace"}, "/", plan, "does not see all storages"},
		"pools":          {[]string{"Pool.Audit"}, "/", plan, "does not see all pools"},
		"access control": {[]string{"Sys.Audit"}, "/access", plan, "does not see all of them"},
		"who has what":   {[]string{"Sys.Audit"}, "/access", access, "the access control list"},
		"other users' tasks": {
			[]string{"Sys.Audit"}, "/nodes", func(t *testing.T, r *proxmoxtest.ClassRig) string {
				t.Helper()
				if _, err := r.Host.NodesOn(t.Context()); err != nil {
					return err.Error()
				}
				return ""
			}, "does not see all tasks",
		},
		"marks": {
			[]string{"VM.Config.Options"}, "/", func(t *testing.T, r *proxmoxtest.ClassRig) string {
				t.Helper()
				if _, err := r.Host.Enrol(t.Context(), proxmoxtest.Target(op.QEMU, 107)); err != nil {
					return err.Error()
				}
				return ""
			}, "Permission check failed",
		},
	} {
		t.Run(name, func(t *testing.T) {
			// A new cluster each time, as the effects stay.
			var last *proxmoxtest.ClassRig
			after := func(given [][]string) string {
				r := proxmoxtest.NewClassRig(t, false)
				last = r
				r.Guest(pvesim.QEMU)
				r.Backup(107)
				look := []string{
					"Sys.Audit", "Sys.Syslog", "Pool.Audit", "Datastore.Audit", "Datastore.AllocateSpace",
					"VM.Audit", "VM.Config.Disk", "VM.Backup", "VM.Config.Options",
				}
				less := slices.DeleteFunc(slices.Clone(look), func(p string) bool { return slices.Contains(tt.without, p) })
				r.Sim.AddRole("Look", look...)
				r.Sim.AddRole("Less", less...)
				r.Sim.Revoke("/", "svc@pve")
				r.Sim.Revoke("/vms", "svc@pve")
				r.Sim.Grant("/", "svc@pve", "Look", true)
				r.Sim.Revoke(tt.at, "svc@pve")
				r.Sim.Grant(tt.at, "svc@pve", "Less", true)
				for _, g := range given {
					// An object's own entry hides those from above.
					r.Sim.AddRole("Advised-"+g[1], g[1])
					r.Sim.Grant(g[2], "svc@pve", "Less", true)
					r.Sim.Grant(g[2], "svc@pve", "Advised-"+g[1], true)
				}
				for line := range strings.SplitSeq(tt.ask(t, r), "\n") {
					if strings.Contains(line, tt.says) {
						return line
					}
				}
				return ""
			}
			rights := advised.FindAllStringSubmatch(after(nil), -1)
			if len(rights) == 0 {
				t.Fatalf("got %q, want a right to be advised", tt.ask(t, last))
			}
			if still := after(rights); still != "" {
				t.Errorf("with what was advised, %q: got %q still", rights, still)
			}
			for i, right := range rights {
				if after(slices.Delete(slices.Clone(rights), i, i+1)) == "" {
					if slices.Contains(tt.without, right[1]) {
						t.Errorf("%s is advised, and not needed", right[0])
					}
					continue // the token had it before
				}
				for _, p := range weaker[right[1]] {
					less := slices.Clone(rights)
					less[i] = []string{"", p, right[2]}
					if after(less) == "" {
						t.Errorf("%s is advised, and %s is enough", right[0], p)
					}
				}
			}
		})
	}
}
