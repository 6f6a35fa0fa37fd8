//go:build slow || long

package browser

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/golden"
)

// A pageClass is what the page knows of a class on some kinds of target.
type pageClass struct {
	Name     string      `json:"name"`
	Benign   bool        `json:"benign,omitempty"`
	On       []string    `json:"on"`
	Params   []pageParam `json:"params"`
	Expects  string      `json:"expects,omitempty"`
	Run      bool        `json:"run,omitempty"`
	Order    string      `json:"order"`
	Outcome  string      `json:"outcome"`
	Part     string      `json:"part,omitempty"`
	Headline string      `json:"headline"`
	Losses   []string    `json:"losses"`
	Takes    bool        `json:"takes,omitempty"`
	Restores bool        `json:"restores,omitempty"`
}

type pageParam struct {
	Name     string   `json:"name"`
	Required bool     `json:"required,omitempty"`
	On       []string `json:"on,omitempty"`
	Loss     string   `json:"loss,omitempty"`
}

// pageClassTypes describes pageParam and pageClass for tsc.
const pageClassTypes = `/**
 * @typedef {{name: string, required?: boolean, on?: string[], loss?: string}} Param
 * @typedef {{
 *   name: string, benign?: boolean, on: string[], params: Param[], expects?: string, run?: boolean, order: string, outcome: string,
 *   part?: string, headline: string, losses: string[], takes?: boolean, restores?: boolean,
 * }} Class
 */

/** @type {Class[]} */
`

// The page writes an order's words itself, so it has its own file of the classes. -update
// regenerates it.
func TestEveryClassIsOnThePage(t *testing.T) {
	kinds := map[class.Kind]string{
		class.VM: "qemu", class.Container: "lxc", class.Volume: "volume", class.Disk: "disk",
		class.ZFSPool: "zfs", class.VolumeGroup: "lvm", class.ThinPool: "lvmthin", class.Directory: "directory",
	}
	subjects := map[class.Subject]string{
		class.NoSubject: "", class.SnapshotThere: "snapshot", class.ArchiveThere: "archive",
		class.VolumeThere: "volume", class.PoolThere: "pool", class.DiskThere: "disk",
	}
	names := func(of []class.Kind) []string {
		var all []string
		for _, k := range of {
			if kinds[k] == "" {
				t.Fatalf("the page has no name for the target %s", k)
			}
			all = append(all, kinds[k])
		}
		return all
	}
	var file bytes.Buffer
	file.WriteString("// What each class of order is. It is made of the program's own description:\n// go test -tags slow ./cmd/writ/e2e/browser -run EveryClass -update\n\n")
	file.WriteString(pageClassTypes + "export const classes = [\n")
	for _, d := range class.All() {
		subject, known := subjects[d.Expects]
		if !known {
			t.Errorf("%s: the page does not know what it expects", d.Name)
		}
		c := pageClass{
			Name: d.Name, Benign: d.Benign, On: append([]string{}, names(slices.Sorted(maps.Keys(d.Requests)))...),
			Params: []pageParam{}, Expects: subject, Run: d.Requires(class.Running),
			Order: d.Order, Outcome: d.Outcome, Part: d.Part,
			Headline: d.Headline, Losses: append([]string{}, d.Losses...),
			Takes: d.Takes != class.TakesNothing, Restores: d.Takes == class.TakesGuestByRestore,
		}
		for _, p := range d.Params {
			c.Params = append(c.Params, pageParam{Name: p.Name, Required: p.Required, On: names(p.On), Loss: p.Loss})
		}
		line, err := json.Marshal(c)
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&file, "  %s,\n", line)
	}
	file.WriteString("];\n\n// The calls that people can approve as a host-call.\nexport const calls = [\n")
	for _, c := range class.Calls() {
		members := map[string]any{
			"method": c.Method, "path": c.Path, "must": c.Must, "may": c.May,
			"open": c.Open, "title": c.Title, "headline": c.Headline, "losses": c.Losses,
		}
		if c.FormHas != "" {
			members["formHas"] = c.FormHas
		}
		if c.Folders != nil {
			members["folders"], members["foldersAndMore"] = c.Folders, c.FoldersAndMore
		}
		line, err := json.Marshal(members)
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&file, "  %s,\n", line)
	}
	file.WriteString("];\n\n// What each parameter is, and what the command line says of it.\nexport const parameters = {\n")
	for _, f := range new(op.Params).Fields() {
		is := map[string]string{"**bool": "truth", "**int": "whole", "*string": "text"}[fmt.Sprintf("%T", f.At)]
		if is == "" {
			t.Errorf("params.%s: the page does not know what a %T is", f.Name, f.At)
		}
		fmt.Fprintf(&file, "  %s: { is: %q, doc: %q },\n", f.Name, is, f.Doc)
	}
	file.WriteString("};\n")
	golden.Compare(t, "../../../../adapters/webpage/static/order/classes.js", file.Bytes())
}
