//go:build slow || long

package gateway

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/request"
)

// addTemplate adds the template 300, and linked clones of it.
func addTemplate(w *servicetest.World, clones ...int) {
	w.T.Helper()
	w.Sim.AddZFS()
	mustAddGuest(w, pvesim.Guest{Kind: pvesim.QEMU, VMID: 300, Name: "golden", Disks: []string{"local-zfs:1"}, MACs: []string{""}})
	awaitTask(w, w.Host, w.Call(w.Host, "POST", "/nodes/pve1/qemu/300/template").Text())
	for _, vmid := range clones {
		awaitTask(w, w.Host, w.Call(w.Host, "POST", "/nodes/pve1/qemu/300/clone", fmt.Sprintf("newid=%d&name=copy-%[1]d", vmid)).Text())
	}
	clocktest.Pass(11 * time.Second) // until the host lists them
}

func TestTemplateOnlyEntersTheRecycleBinAfterItsClones(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		addTemplate(w, 301, 302)
		w.Remove(301)

		code, said := runNo(w, "request", "300", "911", "--reason", "last term")
		if code != console.ExitPrecondition || !strings.Contains(said, "vm-302-disk") || strings.Contains(said, "vm-301-disk") {
			t.Errorf("with a clone in use: got exit code %d and\n%s", code, said)
		}
		if g, _ := w.Sim.Guest(300); g.Protection {
			t.Fatal("the template is in the recycle bin")
		}

		code, said = runNo(w, "request", "300", "302", "--reason", "last term")
		if code != console.ExitOK || strings.Contains(said, "delete those guests") {
			t.Errorf("with its clone: got exit code %d and\n%s", code, said)
		}
		if g, _ := w.Sim.Guest(300); !g.Protection {
			t.Error("the template isn't in the recycle bin")
		}

		w.Keep(302)
		if _, said := runNo(w, "requests", "show", "golden"); !strings.Contains(said, "stand on its own (local-zfs:base-300-disk-0/vm-302-disk-0);") {
			t.Errorf("after the keep of one clone:\n%s", said)
		}
	})
}

func TestReadersSayThatAGuestIsATemplate(t *testing.T) {
	for name, newWorld := range map[string]func(*testing.T) *servicetest.World{
		"people are asked": func(t *testing.T) *servicetest.World { t.Helper(); return servicetest.NewRecyclingWorld(t) },
		"a standing order": func(t *testing.T) *servicetest.World {
			t.Helper()
			w := servicetest.NewUndoWorld(t)
			w.AllowRemovals("terraform@pve!tf", "1h")
			return w
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := newWorld(t)
				addTemplate(w)
				upid := w.Remove(300)

				listed, _, err := w.Service.Desk.ListBin(t.Context(), request.Caller{Name: "bob", ReadsAll: true})
				sitetest.NoError(t, err)
				doc, err := request.ParseDocument(listed[0].Document)
				sitetest.NoError(t, err)
				first := notice.OfRequest(listed[0].Request, doc)
				if first == nil {
					first = &notice.OfRecycled(listed[0], time.Now())[0]
				}

				_, shown := runNo(w, "requests", "show", "golden")
				_, table := runNo(w, "bin")
				log := string(w.Call(w.Gateway, "GET", "/nodes/pve1/tasks/"+upid+"/log").Data)
				for reader, said := range map[string]string{"the request": shown, "its notice": first.Text, "the recycle bin": table, "the log": log} {
					if !strings.Contains(said, "a template") || strings.Contains(said, "click Start") {
						t.Errorf("%s says:\n%s", reader, said)
					}
				}
			})
		})
	}
}
