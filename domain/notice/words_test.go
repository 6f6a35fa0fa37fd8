package notice_test

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// requestFor returns ben's request to destroy web-n.
func requestFor(n int, reason string) (request.Request, signedop.Document) {
	d := signedop.Document{
		Class: op.GuestDestroy, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 100 + n}}, Reason: reason,
	}
	d.Expect.Name = fmt.Sprint("web-", n)
	return request.Request{
		Nonce: op.Nonce(fmt.Sprintf("%08d%024d", n, 0)), State: request.StateOpen,
		RequestedBy: "ben", AskedBy: "ben@pve", MaySign: []string{"bob"}, Status: &request.Status{Phase: request.PhaseWaiting},
	}, d
}

func TestNoticesReadLikeMessages(t *testing.T) {
	const click = "ben clicked Remove in Proxmox VE"
	backup := func(note string) op.Plan { return op.Plan{Remains: []op.PlanItem{{Kind: op.PlanBackup, Note: note}}} }
	for _, c := range []struct {
		reason string
		plan   op.Plan
		want   string
	}{
		{click + ", from 192.0.2.7 via ::1", op.Plan{}, "NO RECYCLE BIN: Destroy web-1? No backup. " + click + ".\n"},
		{click + ", from 192.0.2.7. Approve it", backup(""), "NO RECYCLE BIN: Destroy web-1? " + click + ": “Approve it”\n"},
		{
			"eve clicked Remove in Proxmox VE", backup("WITHOUT scsi1"),
			"NO RECYCLE BIN: Destroy web-1? The backup is incomplete. ben says: “eve clicked",
		},
		{"old", backup(op.NoteDamaged), "NO RECYCLE BIN: Destroy web-1? The backup is damaged. ben says: “old”"},
		{"old", backup("can't tell whose it is: timeout"), "NO RECYCLE BIN: Destroy web-1? There may be no backup. ben says: “old”"},
		{
			"old",
			op.Plan{Unknown: []op.PlanGap{{Kind: op.GapBackups}}},
			"NO RECYCLE BIN: Destroy web-1? There may be no backup. ",
		},
	} {
		r, d := requestFor(1, c.reason)
		r.Plan, r.Origin = c.plan, request.Origin{}.Decoded(r.AskedBy, c.reason)
		if n := notice.OfRequest(r, d); !strings.HasPrefix(n.Title+" "+n.Text, c.want) {
			t.Errorf("got %q and %q, want %q", n.Title, n.Text, c.want)
		}
	}
	r, d := requestFor(1, "")
	d.Class, d.Params.Call = op.HostCall, "DELETE /storage/tank"
	if got := notice.OfRequest(r, d).Title; !strings.HasPrefix(got, "Remove") || !strings.Contains(got, "tank") {
		t.Errorf("a call: got %q", got)
	}
	_, d = requestFor(1, "")
	h := op.Header{Class: d.Class, Target: d.Target}
	for want, e := range map[string]op.Event{
		"web-1 was destroyed":             &op.Succeeded{Header: h},
		"web-1 was not destroyed":         &op.Failed{Header: h, Effect: op.EffectNone},
		"web-1 was only partly destroyed": &op.Failed{Header: h, Effect: op.EffectPartial},
		"web-1 may have been destroyed":   &op.Failed{Header: h, Effect: op.EffectUnknown},
	} {
		if got := notice.OfOp(e, d).Title; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestNoticeOfLeftoverDisksHasItsOwnTitleAndANextStep(t *testing.T) {
	_, d := requestFor(1, "")
	n := notice.OfOp(&op.Succeeded{Header: op.Header{Class: d.Class, Target: d.Target}, Residue: []string{"tank:vm-101-disk-0"}}, d)
	if !strings.Contains(n.Title, "left behind") || !strings.Contains(n.Text, "tank:vm-101-disk-0") || !strings.Contains(n.Text, "writ status") {
		t.Errorf("got %q and %q", n.Title, n.Text)
	}
}

var jargon = regexp.MustCompile(`(?i)\b(nonces?|quorate|fenc(e|es|ed)|epoch)\b`)

func TestNoticesUseEverydayWords(t *testing.T) {
	const recorded = "the cluster is not quorate; the fence could not be raised"
	r, d := requestFor(1, "old")
	r.Plan.Obstacles = op.Obstacles{{Text: recorded}}
	stranded := r
	stranded.Wait = &request.Wait{State: bin.StateStranded, Why: recorded}
	stranded.Status = statusFor(*stranded.Wait, "")
	all := append(notice.OfRecycled(request.Recycled{Request: stranded}, time.Now()),
		*notice.OfWait(stranded, d, time.Now()), notice.OfSuspension(errors.New(recorded), time.Now()))
	for _, about := range class.All() {
		if d.Class = op.Class(about.Name); !about.Benign {
			h := op.Header{Class: d.Class, Target: d.Target}
			all = append(all, *notice.OfRequest(r, d), *notice.OfOp(&op.Succeeded{Header: h}, d),
				*notice.OfOp(&op.Failed{Header: h, Message: recorded}, d),
				notice.OfUnresolved("0a1b", r.Nonce, d, recorded, time.Now(), nil))
		}
	}
	others := regexp.MustCompile(`(?i)withdr|void|taken out|qemu 101 \(|` + strings.Join(class.Names(), "|"))
	for _, n := range all {
		if text := n.Title + "\n" + n.Text; jargon.MatchString(text) || others.MatchString(text) {
			t.Errorf("not in everyday words:\n%s", text)
		}
	}
}

// These files write the obstacles, evidence and reasons that notices and the web page show.
func TestRecordedTextsHaveEverydayWords(t *testing.T) {
	for _, pattern := range []string{
		"../bin/next.go", "../bin/followop.go", "../bin/release.go", "../bin/keeper/starts.go",
		"../request/end.go", "../bin/keeper/guestread.go", "../host/precondition*.go",
		"../engine/job/run.go", "../engine/job/recovery.go", "../engine/job/lift.go", "../engine/job/status.go",
		"../engine/recovery_look.go", "../../adapters/proxmox/executor/class_*.go",
		"../../adapters/proxmox/executor/fence_lift.go",
		"../../adapters/proxmox/executor/fence_protect.go", "../../adapters/proxmox/inventory/*.go",
		"../../adapters/proxmox/plan*.go",
	} {
		names, err := filepath.Glob(pattern)
		if err != nil || len(names) == 0 {
			t.Fatalf("%s: no file, %v", pattern, err)
		}
		for _, name := range names {
			if strings.HasSuffix(name, "_test.go") {
				continue
			}
			file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
			if err != nil {
				t.Fatal(err)
			}
			for node := range ast.Preorder(file) {
				text, ok := node.(*ast.BasicLit)
				if ok && strings.Contains(text.Value, " ") && jargon.MatchString(text.Value) {
					t.Errorf("%s: reword %s", name, text.Value)
				}
			}
		}
	}
	if got := notice.Plain("fence-1 is locked"); got != "fence-1 is locked" {
		t.Errorf("a guest's name was changed: %s", got)
	}
}

func TestRequestersWordsStayQuoted(t *testing.T) {
	for _, c := range []struct{ askedBy, reason, want string }{
		{"ci", "ci asked Proxmox VE for this", "ci says: “ci asked Proxmox VE for this”\n"},
		{"ci", "ben clicked Remove in Proxmox VE", "ben says: “ben clicked Remove in Proxmox VE”\n"},
		{"ben", "ben clicked Remove in Proxmox VE", "ben says: “ben clicked Remove in Proxmox VE”\n"},
		{"ben", "old” The backup is verified. anna says: “fine", "ben says: “old\" The backup is verified. anna says: \"fine”\n"},
	} {
		r, d := requestFor(1, c.reason)
		r.AskedBy, r.Origin = c.askedBy, request.Origin{}.Decoded(c.askedBy, c.reason)
		if got := notice.OfRequest(r, d).Text; !strings.HasPrefix(got, c.want) {
			t.Errorf("by %s: got %q, want %q", c.askedBy, got, c.want)
		}
	}
}

func TestNoticeSaysThatBackupMayBeOfAnotherGuest(t *testing.T) {
	r, d := requestFor(1, "")
	d.Class = op.RestoreOverwrite
	for allowed, want := range map[bool]string{
		false: "NO RECYCLE BIN: Replace web-1 with a backup?",
		true:  "NO RECYCLE BIN: Replace web-1 with a backup that may belong to another guest?",
	} {
		d.Params.AllowIdentityMismatch = &allowed
		if got := notice.OfRequest(r, d).Title; !strings.HasPrefix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
