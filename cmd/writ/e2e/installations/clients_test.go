//go:build slow || long

package installations

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/clocktest"
)

// This file has the steps of the gateway's clients: a tool, and a person who clicks in the page of Proxmox VE.

const (
	tool       = "terraform"
	toolToken  = "terraform@pve!ci"
	toolSecret = "11111111-2222-4333-8444-555555555555"
	clicker    = "root@pam"
	driver     = "csi@pve"
)

// call sends a call to the gateway, and decodes its data.
func (w *world) call(client, method, path, form string, data any) error {
	return w.callAt(w.at.Gateway, client, method, path, form, data)
}

func (w *world) callAt(address, client, method, path, form string, data any) error {
	r, err := http.NewRequestWithContext(w.T.Context(), method, address+"/api2/json"+path, strings.NewReader(form))
	w.must(err)
	if form != "" {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	if client == tool {
		r.Header.Set("Authorization", "PVEAPIToken="+toolToken+"="+toolSecret)
	} else {
		ticket, csrf := w.Sim.Ticket(client)
		r.Header.Set("Cookie", "PVEAuthCookie="+ticket)
		r.Header.Set("CSRFPreventionToken", csrf)
	}
	if client == clicker {
		r.Header.Set("X-Requested-With", "XMLHttpRequest")
	}
	resp, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body) // half a body isn't JSON
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%.300s", resp.Status)
	}
	return json.Unmarshal(body, &struct{ Data any }{data})
}

// outcome ends a sentence of the story.
func outcome(err error) string {
	if err != nil {
		return ", and gets: " + err.Error()
	}
	return "."
}

func (g *guest) path() string { return fmt.Sprintf("/nodes/%s/%s/%d", g.Node, g.Kind, g.VMID) }

// pickGuest returns an existing guest that fits, or nil. The dice mostly choose the same guest after other steps were removed.
func (w *world) pickGuest(d *dice, fits func(*guest) bool) *guest {
	from := d.roll(12)
	for i := range w.guests {
		if g := w.guests[(from+i)%len(w.guests)]; g.goneAt.IsZero() && fits(g) {
			return g
		}
	}
	return nil
}

// pickClient mostly returns the client of the newest standing order.
func (w *world) pickClient(d *dice) string {
	usual := tool
	if len(w.orders) > 0 {
		usual = w.orders[len(w.orders)-1].client
	}
	return oneOf(d, usual, usual, usual, tool, clicker)
}

func (w *world) remove(d *dice) bool {
	g := w.pickGuest(d, func(g *guest) bool { return !g.inBin() })
	if g != nil {
		w.removeAs(w.pickClient(d), g)
	}
	return g != nil
}

// removeKept removes every guest that was kept or shares its disk, and one other.
func (w *world) removeKept(d *dice) bool {
	client := w.pickClient(d)
	triedAnother := false
	for _, g := range w.guests {
		if isKept := !g.keptAt.IsZero() || g.isShared(); g.goneAt.IsZero() && !g.inBin() && (isKept || !triedAnother) {
			triedAnother = triedAnother || !isKept
			w.removeAs(client, g)
		}
	}
	return true
}

func (w *world) removeAs(client string, g *guest) {
	isNew := g.orderedAt.IsZero() && g.keptAt.IsZero() && g.declinedAt.IsZero() && !w.mayStay(g) && !w.excused(reusedVMID, g.looksNew)
	w.removalsBy[client]++
	g.did("requested", client, false)
	g.ordered()
	g.removals = append(g.removals, removal{client, time.Now()})
	_ = w.call(client, http.MethodGet, g.path()+"/config", "", nil) // clients read what they remove
	task, err := w.order(client, g.VMID, http.MethodDelete, g.path(), "")
	w.say("%s removes %s%s", client, g, outcome(err))
	if isNew {
		g.task, g.remover = task, client
		w.judgeRemoval(g, err)
		if o := w.orderFor(client, g); o != nil && err == nil && w.leads && !w.excused(troubledCluster, !w.healthy() && !w.onlyOtherNodeIsOff(g)) {
			g.grant = &grant{order: o, key: o.key, alone: o.alone, at: w.reading()}
			g.undo = o.undo
		}
	}
}

func (w *world) create(*dice) bool {
	vmid := firstVMID + len(w.guests)
	form := fmt.Sprintf("vmid=%d&name=runner%d&scsi0=%s:1", vmid, len(w.guests), storage)
	err := w.call(tool, http.MethodPost, "/nodes/pve1/qemu", form, nil)
	w.say("%s creates guest %d%s", tool, vmid, outcome(err))
	clocktest.Pass(time.Second)
	if g, made := w.Sim.Guest(vmid); made {
		w.guests = append(w.guests, &guest{Guest: g, isTools: true})
	}
	return true
}

// changeGuest changes some of the values that identify a guest.
func (w *world) changeGuest(d *dice) bool {
	anyGuest := d.roll(4) == 0
	g := w.pickGuest(d, func(g *guest) bool { return anyGuest || !g.keptAt.IsZero() })
	if g == nil {
		return false
	}
	i, n := slices.Index(w.guests, g), d.roll(90)+10 // the judge finds a guest's story by its names, so no two guests share one
	name, mac := fmt.Sprintf("oak%dx%d", i, n), fmt.Sprintf("BC:24:11:00:%02d:%d", i, n)
	forms := []string{"hostname=" + name, "net0=name%3Deth0,bridge%3Dvmbr0,hwaddr%3D" + mac}
	if g.Kind == pvesim.QEMU {
		uuid := fmt.Sprintf("00000000-0000-4000-8000-000000%d%d", firstVMID+i, n)
		forms = []string{"name=" + name, "net0=virtio%3D" + mac + ",bridge%3Dvmbr0", "smbios1=uuid%3D" + uuid, "vmgenid=" + uuid}
	}
	client := w.pickClient(d)
	g.touch(changedGuest)
	g.looksNew = true
	if g.keptAt.IsZero() {
		g.editedVia = append(g.editedVia, w.at)
	}
	for _, form := range oneOf(d, forms, forms[:1], forms[1:], []string{strings.Join(forms, "&")}) {
		err := w.call(client, http.MethodPut, g.path()+"/config", form, nil)
		w.say("%s sets %s of %s%s", client, strings.ReplaceAll(form, "%3D", "="), g, outcome(err))
	}
	return true
}

func (w *world) detach(d *dice) bool {
	g := w.pickGuest(d, func(g *guest) bool { return g.inBin() && g.hasVolume })
	if g == nil {
		return false
	}
	g.touch(changedGuest)
	err := w.call(driver, http.MethodPut, g.path()+"/unlink", "idlist=scsi1", nil)
	g.hasVolume = err != nil
	w.say("A storage driver detaches its volume from %s%s", g, outcome(err))
	return true
}

// clickStart keeps a guest by starting it in the page of Proxmox VE. The guest later shuts itself down.
func (w *world) clickStart(d *dice) bool {
	g := w.pickGuest(d, (*guest).waits)
	if g == nil || !w.healthy() || !w.leads {
		return false
	}
	g.touch(changedGuest)
	g.news, g.triedToKeep = nil, true
	g.did("kept", clicker, false)
	err := w.call(clicker, http.MethodPost, g.path()+"/status/start", "", nil)
	w.say("%s starts %s%s", clicker, g, outcome(err))
	clocktest.Pass(settling)
	if now, _ := w.Sim.Guest(g.VMID); now.Running {
		w.kept(g)
		w.Sim.PowerGuest(g.VMID, false)
	}
	return true
}
