//go:build slow || long

package service

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

func TestCollectorsGetAgentsAndTargetsOfVoids(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		c, _ := oneSignerSite(t)
		s, err := startTest(t, c)
		if err != nil {
			t.Fatal(err)
		}
		defer sitetest.Stop(t, s)
		agent := request.Caller{Name: "claude", Owner: "alice", Agent: true}
		r, err := s.Desk.Make(t.Context(), agent, sitetest.Destroy105())
		if err != nil {
			t.Fatal(err)
		}
		const unseen = op.Nonce("00112233445566778899aabbccddeeff")
		s.Engine.Void(t.Context(), r.Nonce, op.No{By: "bob", Reason: "wrong guest"})
		s.Engine.Void(t.Context(), unseen, op.No{By: "bob", Reason: "lost file"})
		first := func(stream string) *notice.Event {
			for rec, err := range s.Store.ReadStream(t.Context(), eventstore.StreamID(stream), 0) {
				e, failed := s.feed().EventOf(t.Context(), rec)
				if err != nil || failed != nil || e == nil {
					t.Fatalf("%s: got %v, %v, %v", stream, e, err, failed)
				}
				return e
			}
			t.Fatalf("%s is empty", stream)
			return nil
		}
		if e := first(request.StreamPrefix + string(r.Nonce)); e.User != "alice" || e.AskedBy != "claude" || !e.ByAgent {
			t.Errorf("the request: got %+v", e)
		}
		if e := first(r.Nonce.Stream()); e.Type != op.TypeVoided || e.Target != "qemu 105 (node pve1)" ||
			e.Class != "guest-destroy" || e.Reason != "wrong guest" {
			t.Errorf("its void: got %+v", e)
		}
		guest := func(event bin.Event) *notice.Event {
			event.Head().Request = r.Nonce
			data, err := op.Marshal(event)
			e, failed := s.feed().EventOf(t.Context(), eventstore.Recorded{Stream: "guest-105", Type: event.Type(), Data: data})
			if err != nil || failed != nil {
				t.Fatal(err, failed)
			}
			return e
		}
		if e := guest(&bin.Kept{By: "bob", Reason: "in use"}); e == nil || e.User != "bob" || e.Reason != "in use" ||
			e.Target != "qemu 105 (node pve1)" || e.Nonce != string(r.Nonce[:8]) {
			t.Errorf("a keep: got %+v", e)
		}
		if e := guest(&bin.Destroyed{}); e.GuestName != "web-3" || e.GuestIdentity.SMBIOSUUID == "" {
			t.Errorf("the end in the recycle bin: got %+v, want the guest's name and identity", e)
		}
		if e := guest(&bin.Unchanged{}); e != nil {
			t.Errorf("a daily check: got %+v, want nothing", e)
		}
		if e := first(unseen.Stream()); e.Type != op.TypeVoided || e.Target != "" {
			t.Errorf("the void of an unknown writ: got %+v", e)
		}
	})
}

func TestPlaceOfACollectorAmongTheChangesIsKept(t *testing.T) {
	folder := t.TempDir()
	file := sentChanges(filepath.Join(folder, "sent-to-lake"))
	if _, found, err := file.Load(t.Context()); found || err != nil {
		t.Errorf("without a file: %t, %v", found, err)
	}
	at := change.DayOf(time.Now()) + 1
	err := file.Save(t.Context(), cursorOf(at))
	if after, found, loadErr := file.Load(t.Context()); err != nil || loadErr != nil || !found || positionOf(after) != at {
		t.Errorf("%d: got %d, %t, %v, %v", at, positionOf(after), found, err, loadErr)
	}
	if err := os.WriteFile(string(file), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, _, err := file.Load(t.Context()); err == nil || !strings.Contains(err.Error(), "remove the file") {
		t.Errorf("an empty file: %v", err)
	}
}
