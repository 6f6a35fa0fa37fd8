//go:build slow || long

package advice

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/pveumtest"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
)

// A person is on call, and only knows what they have read: the advice, the pages that it links, and the output of its commands.
type person struct {
	*site

	known     string   // on one line
	inventory []string // what the host must have in the end
	// stillListed means that writ status lists the trouble for longer than its alert fires, as the runbook has said.
	stillListed bool
}

func newPerson(s *site) *person { return &person{site: s, inventory: s.inventory()} }

func (p *person) reads(text string) {
	p.T.Log(text)
	p.known += " " + strings.Join(strings.Fields(strings.ReplaceAll(text, "\\\n", "")), " ") + " \n"
}

// opens reads a page of the manual. All but the first must be linked from what the person has read.
func (p *person) opens(page string) {
	p.T.Helper()
	if p.known != "" {
		p.sees(regexp.QuoteMeta(filepath.Base(page)))
	}

	p.T.Log("opens", page)
	p.known += strings.Join(strings.Fields(strings.ReplaceAll(p.read(filepath.Join(docs, page)), "\\\n", "")), " ") + " \n"
}

// sees returns the newest match of a pattern in what the person has read.
func (p *person) sees(pattern string) string {
	p.T.Helper()
	all := regexp.MustCompile(pattern).FindAllString(p.known, -1)
	if len(all) == 0 {
		p.T.Fatalf("the advice has nothing like %q", pattern)
	}
	return all[len(all)-1]
}

// does takes a step that has no command, if the advice asks for it.
func (p *person) does(pattern string, step func()) {
	p.T.Helper()
	p.T.Log("does:", p.sees(pattern))
	step()
}

// waits lets as much time pass as the advice says.
func (p *person) waits(pattern string, d time.Duration) {
	p.T.Helper()
	p.does(pattern, func() {
		if d > 2*time.Hour {
			p.skip(d)
		} else {
			p.pass(d)
		}
	})
}

// types runs a command of the advice, which must succeed. Each change is "PLACEHOLDER=value", or flags that answer the command's
// questions.
func (p *person) types(pattern string, changes ...string) {
	p.T.Helper()
	if code := p.run(pattern, changes); code != console.ExitOK {
		p.T.Fatalf("the command has ended with exit code %d", code)
	}
}

// checks is types for a command that reports the trouble, also with its exit code.
func (p *person) checks(pattern string, changes ...string) {
	p.T.Helper()
	if code := p.run(pattern, changes); code == console.ExitUsage {
		p.T.Fatal("the command can't be used as printed")
	}
}

func (p *person) run(pattern string, changes []string) (code int) {
	p.T.Helper()
	line := strings.TrimPrefix(p.sees(pattern), "sudo ")
	for _, change := range changes {
		if strings.HasPrefix(change, " --") {
			line += change
			continue
		}
		placeholder, value, _ := strings.Cut(change, "=")
		line = strings.Replace(line, placeholder, value, 1)
	}

	p.T.Log("$", line)
	a := p.execute(line)
	p.reads(a.text)
	return a.code
}

var unprotect = regexp.MustCompile(`^qm set (\d+) --delete protection$`)

// execute simulates the shells of writ's machine and of the nodes.
func (p *person) execute(line string) answer {
	p.T.Helper()
	switch program, args, _ := strings.Cut(line, " "); {
	case program == "writ":
		return p.writ(strings.ReplaceAll(args, localenv.PackagedConfig, "one/writ.yaml"))
	case program == "systemctl":
		return p.systemctl(args)
	case program == "journalctl":
		return answer{text: p.journal()}
	case program == "GET":
		text, _ := get(p.T.Context(), args, strings.TrimSpace(p.read("writ.token"))) // the body says what is wrong
		return answer{text: text}
	case program == "pveum":
		text, err := pveumtest.Run(p.Sim, line, "")
		p.must(err)
		return answer{text: text}
	case unprotect.MatchString(line):
		p.asRoot("PUT", "/nodes/pve1/qemu/"+unprotect.FindStringSubmatch(line)[1]+"/config", "delete=protection")
		return answer{}
	}

	p.T.Fatalf("the harness can't run %q", line)
	return answer{}
}

func (p *person) systemctl(args string) answer {
	switch args {
	case "status writ":
		return answer{text: fmt.Sprint("is running: ", p.Service != nil)}
	case "start writ":
		p.start()
	case "stop writ":
		p.stop()
	case "restart writ":
		p.restart()
	case "reload writ":
		_, err := p.Service.ReloadPolicy(p.T.Context())
		p.must(err)
	default:
		p.T.Fatalf("the harness can't run systemctl %s", args)
	}
	return answer{}
}

// inventory names the host's guests and volumes.
func (s *site) inventory() (all []string) {
	for _, g := range s.Sim.Guests() {
		all = append(all, fmt.Sprint("guest ", g.VMID))
	}
	for _, v := range s.Sim.Volumes() {
		all = append(all, v.VolID)
	}
	slices.Sort(all)
	return all
}

// meansToLose says that a guest and its disk should go, because people have ordered that.
func (p *person) meansToLose(vmid int) {
	p.inventory = slices.DeleteFunc(p.inventory, func(name string) bool { return strings.Contains(name, fmt.Sprint(vmid)) })
}

// wantNoHarm waits until an order that has come back to life would have run. It then checks that nothing is lost or has returned, and
// that writ still works.
func (p *person) wantNoHarm() {
	p.T.Helper()
	p.pass(undo + 2*time.Minute)

	if got := p.site.inventory(); !slices.Equal(got, p.inventory) {
		p.T.Errorf("the host has %q, want %q", got, p.inventory)
	}
	if g, _ := p.Sim.Guest(kept); g.Protection || strings.Contains(p.mustRun("bin"), "kept (") {
		p.T.Errorf("the kept guest is in the recycle bin again: %s", p.mustRun("bin"))
	}
	if !p.stillListed {
		p.wantAllWell()
	}

	const last = 199
	p.addGuest(last, "last")
	p.destroyAtOnce(last)
	if _, exists := p.Sim.Guest(last); exists {
		p.T.Errorf("an approved destroy doesn't run: %s", p.writ("status "+p.order).text)
	}
}
