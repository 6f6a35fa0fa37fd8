package call_test

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/internal/golden"
)

// A write is one of the API's, with the parameters of testdata/writes.txt.
type write struct {
	method, path string
	params       []string
}

func (w write) String() string { return w.method + " " + w.path }

func writes(t testing.TB) []write {
	t.Helper()
	text, err := os.ReadFile("testdata/writes.txt")
	if err != nil {
		t.Fatal(err)
	}
	var all []write
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); f[0] != "#" {
			all = append(all, write{method: f[1], path: f[2], params: f[3:]})
		}
	}
	return all
}

func TestEveryWriteHasItsRow(t *testing.T) {
	rows := call.Rows()
	for _, w := range writes(t) {
		if i := slices.Index(rows, w.String()); i >= 0 {
			rows = slices.Delete(rows, i, i+1)
		} else {
			t.Errorf("%s has no row: add a verdict for it", w)
		}
	}
	for _, row := range rows {
		t.Errorf("%s has a row, and Proxmox VE has no such call", row)
	}
}

// inPath are values for the names in paths.
var inPath = strings.NewReplacer(
	"{node}", "pve1", "{vmid}", "911", "{snapname}", "before", "{storage}", "local",
	"{volume}", "local:911/vm-911-disk-0.qcow2", "{upid}", "UPID:pve1:0000B346:0007E1CA:6B299BBF:qmdestroy:910:root@pam!lab:",
	"{cidr}", "10.0.0.0/24", "{sid}", "vm:911", "{name}", "tank", "{", "", "}", "",
)

// needed are the parameters without which a call says nothing.
var needed = map[string]call.Params{
	"POST /nodes/{node}/qemu":                   {"vmid": {"912"}},
	"POST /nodes/{node}/lxc":                    {"vmid": {"912"}},
	"POST /nodes/{node}/qemu/{vmid}/clone":      {"newid": {"912"}},
	"POST /nodes/{node}/lxc/{vmid}/clone":       {"newid": {"912"}},
	"PUT /nodes/{node}/disks/wipedisk":          {"disk": {"/dev/sdb"}},
	"DELETE /nodes/{node}/disks/lvmthin/{name}": {"volume-group": {"pve"}},
	"POST /nodes/{node}/qemu/{vmid}/monitor":    {"command": {"info status"}},
}

// worst are the values that do most, of parameters that are more than switches.
var worst = map[string]string{
	"delete": "unused0", "idlist": "unused0", "state": "stopped", "mode": "stop", "command": "shutdown",
	"protected": "0", "protection": "0", "remove_job": "full", "prune-backups": "keep-last=1", "keep": "0", "target-vmid": "912",
}

func value(path, param string) string {
	if v, ok := worst[param]; ok && (param != "delete" || strings.HasSuffix(path, "/config")) {
		return v
	}
	return "1"
}

func (w write) judge(param string) call.Verdict { return w.judgeWith(param, value(w.path, param)) }

func (w write) judgeWith(param, value string) call.Verdict {
	c := call.Call{Method: w.method, Path: inPath.Replace(w.path), Params: call.Params{}}
	for name, values := range needed[w.String()] {
		c.Params[name] = values
	}
	if param != "" {
		c.Params[param] = []string{value}
	}
	return call.Judge(c)
}

// Many tools send every switch of a call, such as skiplock=0.
func TestEveryClassAcceptsSwitchesThatAreOff(t *testing.T) {
	for _, w := range writes(t) {
		bare := w.judge("")
		if bare.Kind != call.Orders || bare.Intent.About().CarriesCall {
			continue
		}
		for _, param := range w.params {
			if v := w.judgeWith(param, "0"); v.Kind != call.Orders {
				t.Errorf("%s with %s=0 is %s\nAdd it to the class, or to ignored in adapters/gateway/call/orders.go", w, param, told(v))
			}
		}
	}
}

// The file lists the verdict on every write, and the parameters that change it. It is meant for reviewers.
func TestVerdicts(t *testing.T) {
	var b strings.Builder
	for _, w := range writes(t) {
		bare := w.judge("")
		if got := bare.Row.Method + " " + bare.Row.Path; got != w.String() {
			t.Errorf("%s was judged by the row %s", w, got)
		}
		fmt.Fprintf(&b, "%s\n    %s\n", w, told(bare))
		var same []string
		for _, param := range w.params {
			if v := w.judge(param); told(v) == told(bare) {
				same = append(same, param)
			} else {
				fmt.Fprintf(&b, "    %s=%s: %s\n", param, value(w.path, param), told(v))
			}
		}
		if same != nil && bare.Kind != call.Refused {
			fmt.Fprintf(&b, "    the same with %s\n", strings.Join(same, ", "))
		}
	}
	golden.Compare(t, "testdata/verdicts.txt", b.String())
	// People read them on the host's page.
	for _, path := range regexp.MustCompile(`refused: .*(?:/[a-z]+/|status/|\{).*`).FindAllString(b.String(), -1) {
		t.Errorf("a reason has a path of the API in it: %s", path)
	}
	for _, advice := range regexp.MustCompile(`refused: .*\b(?:use|add|send|set|with) ([a-z_-]+)=.*`).FindAllStringSubmatch(b.String(),
		-1) {
		if advice[1] != "mode" { // the dialog for backups has that field
			t.Errorf("a reason advises a parameter that the page can't send: %s", advice[0])
		}
	}
	if i := strings.IndexFunc(b.String(), func(r rune) bool { return r > '~' }); i >= 0 {
		t.Errorf("a reason is not ASCII, as the first line of an answer has to be: %.80s", b.String()[i:])
	}
}

func told(v call.Verdict) string {
	if v.Depends != nil {
		return "depends on what it changes"
	}
	if len(v.PassesIf) > 0 {
		first := v.PassesIf[0]
		v.PassesIf = v.PassesIf[1:]
		return fmt.Sprintf("passes if %s %d %s; else %s", cmp.Or(string(first.Guest.Type), "guest"), first.Guest.VMID, first.Fact, told(v))
	}
	switch v.Kind {
	case call.Orders:
		text := fmt.Sprintf("orders %s of %s", v.Intent.Class, v.Intent.Target)
		if len(v.Many) > 0 {
			text = fmt.Sprintf("orders %s of each of %v on node %q", v.Intent.Class, v.Many, v.Intent.Target.Node)
		}
		for _, f := range v.Intent.Params.Fields() {
			switch at := f.At.(type) {
			case **bool:
				if *at != nil {
					text += fmt.Sprintf(" %s=%v", f.Name, **at)
				}
			case **int:
				if *at != nil {
					text += fmt.Sprintf(" %s=%v", f.Name, **at)
				}
			case *string:
				if *at != "" {
					text += fmt.Sprintf(" %s=%v", f.Name, *at)
				}
			}
		}
		return text
	case call.Refused:
		return "refused: " + v.Why
	case call.Passes:
		if v.Adds != "" {
			return "passes with " + v.Adds
		}
		if v.Makes != nil {
			return fmt.Sprintf("passes, makes %s %d on %s", v.Makes.Guest.Type, v.Makes.Guest.VMID, v.Makes.Node)
		}
	}
	return v.Kind.String()
}
