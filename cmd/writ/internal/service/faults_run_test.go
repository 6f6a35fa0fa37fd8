//go:build slow || long

package service

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/op"
)

// A faultWay is one form of a fault, and everything that must follow.
type faultWay struct {
	name string
	kind pvesim.Kind // of the guest; empty: QEMU
	conf func(*proxmox.Config)
	// set activates the fault before the writ is submitted.
	set func(w *faultWorld)
	// answer is the response to the submission.
	answer opAnswer
	// queue is a part of the evidence that the recovery queue then shows. Empty: the op isn't in the queue.
	queue string
	// then happens before recovery gets half an hour.
	then func(w *faultWorld)
	// events are the recorded types in the end; empty: nothing was recorded.
	events string
	// end is kind and effect of a failure, "done" for a success, or "open" if the op waits for people.
	end string
	// because is a part of the recorded evidence, or of the queue's text if the op is open.
	because string
	// What really happened to guests with the VMID: volumes removed, guests destroyed, and guests destroyed
	// by the op.
	volumes, guests, ours int
	// unsent: no destroy request reached the host. Otherwise exactly one did, or as many as sends says.
	unsent bool
	sends  int
}

// A faultRow is a fault of real clusters.
type faultRow struct {
	name string
	ways []faultWay
}

// Each fault of a real cluster has the right record and answer.
func TestClusterFaults(t *testing.T) {
	t.Parallel()
	rows := slices.Concat(faultsOfNodes(), faultsOfReplies(), faultsOfTasks(), faultsOfGuests())
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) {
			for _, way := range row.ways {
				t.Run(way.name, func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) { way.run(t) })
				})
			}
		})
	}
}

func (f *faultWay) run(t *testing.T) {
	t.Helper()
	kind := f.kind
	if kind == "" {
		kind = pvesim.QEMU
	}
	w := newFaultWorld(t, kind, f.conf)
	f.set(w)
	got := w.submit()
	if got.status != f.answer.status || got.word != f.answer.word || !strings.Contains(got.detail, f.answer.detail) {
		t.Errorf("answer: got %d %s: %s; want %d %s: …%s…",
			got.status, got.word, got.detail, f.answer.status, f.answer.word, f.answer.detail)
	}
	if kind, effect, ended := strings.Cut(f.end, " "); ended && got.word == kind && got.effect != effect {
		t.Errorf("answer: got effect %q, want %q", got.effect, effect)
	}
	f.checkQueue(w, f.queue)
	if f.then != nil {
		f.then(w)
	}
	w.settle(30 * time.Minute)
	f.checkRecord(w)
	f.checkTruth(w)
}

// checkQueue checks the op in the recovery queue. A task that can't be read is indeterminate there, although its caller still waits.
func (f *faultWay) checkQueue(w *faultWorld, want string) {
	w.t.Helper()
	item := w.recovery()
	if item == nil || want == "" {
		if (item == nil) != (want == "") {
			w.t.Errorf("recovery queue: got %+v, want …%s…", item, want)
		}
		return
	}

	if !item.Indeterminate || !strings.Contains(item.Detail, want) || len(item.Look) == 0 || item.Revision == nil {
		w.t.Errorf("recovery queue: got indeterminate: %v, %s (waits for %s), look %q; want indeterminate, …%s…, and where to look",
			item.Indeterminate, item.Detail, item.WaitsFor, item.Look, want)
	}
}

// checkRecord checks the op's stream.
func (f *faultWay) checkRecord(w *faultWorld) {
	w.t.Helper()
	if got := w.eventTypes(); got != f.events {
		w.t.Errorf("events: got %s, want %s", got, f.events)
	}
	if f.events == "" {
		f.checkQueue(w, "")
		return
	}
	o := w.onRecord()
	end, because := "open", ""
	switch {
	case o.Succeeded != nil:
		end = "done"
		because = strings.Join(o.Succeeded.Evidence.Reasons, "; ") + leftBehind(o.Succeeded.Residue)
	case o.Failed != nil:
		end = fmt.Sprintf("%s %s", o.Failed.Kind, o.Failed.Effect)
		because = o.Failed.Message
		if o.Failed.Evidence != nil {
			because += ": " + strings.Join(o.Failed.Evidence.Reasons, "; ")
		}
	}
	if end != f.end || (!strings.Contains(because, f.because) && end != "open") {
		w.t.Errorf("on record: got %s, because %s; want %s, because …%s…", end, because, f.end, f.because)
	}
	if f.end == "open" {
		f.checkQueue(w, f.because)
		return
	}
	f.checkQueue(w, "")
}

func leftBehind(volumes []string) string {
	if len(volumes) == 0 {
		return ""
	}
	return "; left: " + strings.Join(volumes, ", ")
}

// checkTruth compares the record with what really happened.
func (f *faultWay) checkTruth(w *faultWorld) {
	w.t.Helper()
	volumes, guests, ours := w.done()
	if volumes != f.volumes || guests != f.guests || ours != f.ours {
		w.t.Errorf("on the host: got %d volumes removed, %d guests destroyed, %d by the op; want %d, %d, %d",
			volumes, guests, ours, f.volumes, f.guests, f.ours)
	}
	want := max(f.sends, 1)
	if f.unsent {
		want = 0
	}
	if got := w.sent(); got != want {
		w.t.Errorf("destroy requests that reached the host: got %d, want %d", got, want)
	}
	if f.events == "" {
		return
	}
	o := w.onRecord()
	switch acted := w.upids(); {
	case ours > 1 || len(acted) > 1:
		w.t.Errorf("the op acted more than once: %q", acted)
	case len(acted) > 0 && o.Launching == nil:
		w.t.Errorf("effects without an announcement: %q", acted)
	case o.Succeeded != nil && ours != 1:
		w.t.Errorf("succeeded on record, but it destroyed %d guests", ours)
	case o.Failed != nil && o.Failed.Effect == op.EffectNone && len(acted) > 0:
		w.t.Errorf("without effect on record, but its task acted: %q", acted)
	}
}
