package audit_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/audit"
)

const webDisk = "local-lvm:vm-105-disk-0"

func (s *story) volumesSeen(node string, d op.DisksSeen) {
	s.journal(op.VolumesStream(s.opID), string(s.doc.Nonce), op.TypeVolumesSeen,
		op.VolumesSeen{Header: s.header(), Node: node, DisksSeen: d})
}

func listed() op.DisksSeen {
	return op.DisksSeen{Volumes: []op.ListedVolume{{VolumeSeen: op.VolumeSeen{ID: webDisk, Size: 32 << 30}, Expected: 32 << 30}}}
}

func TestAuditChecksWhoseVolumesWereDestroyed(t *testing.T) {
	// moved lets the guest's configuration be on pve2 when it is destroyed.
	moved := func(s *story, seen op.DisksSeen) {
		s.put(s.started())
		s.volumesSeen("pve2", seen)
		l := s.launching()
		l.Node, l.Observed.Node, l.Request.Path = "pve2", "pve2", strings.Replace(l.Request.Path, "pve1", "pve2", 1)
		run := s.running()
		run.UPID = strings.Replace(run.UPID, "pve1", "pve2", 1)
		s.put(l, run, s.succeeded())
	}
	here := func(s *story, seen op.DisksSeen) {
		s.put(s.started())
		s.volumesSeen("pve1", seen)
		s.put(s.launching(), s.running(), s.succeeded())
	}
	for name, tt := range map[string]struct {
		tell func(*story)
		says []string // in the only finding; empty: none
	}{
		"the guest's own":              {func(s *story) { here(s, listed()) }, nil},
		"moved with the guest":         {func(s *story) { moved(s, listed()) }, nil},
		"missing on every node":        {func(s *story) { here(s, op.DisksSeen{Missing: []string{webDisk}}) }, nil},
		"recorded by no older version": {func(s *story) { s.done() }, nil},
		"another volume of that name": {func(s *story) {
			seen := listed()
			seen.Wrong = op.VolumeProblems{{Volume: webDisk, Why: "node pve2 has it (34359738368 bytes), and so has node pve1"}}
			moved(s, seen)
		}, []string{"node pve2", webDisk, "so has node pve1"}},
		"of another size than configured": {func(s *story) {
			seen := listed()
			seen.Volumes[0].Size = 64 << 30
			here(s, seen)
		}, []string{webDisk, "34359738368 bytes", "68719476736 bytes"}},
		"recorded without the configured size": {func(s *story) {
			here(s, op.DisksSeen{Volumes: []op.ListedVolume{{VolumeSeen: op.VolumeSeen{ID: webDisk, Size: 64 << 30}}}})
		}, nil},
		"rounded up by its storage": {func(s *story) {
			seen := listed()
			seen.Volumes[0].Size += 2 << 20
			here(s, seen)
		}, nil},
		"left on the old node": {func(s *story) { moved(s, op.DisksSeen{}) }, []string{webDisk, "node pve2", "not listed"}},
		"missing, and a node was off": {func(s *story) {
			here(s, op.DisksSeen{Missing: []string{webDisk}, NotAsked: []string{"pve3"}})
		}, []string{webDisk, "node pve1", "pve3"}},
		"moved while the old node was off": {func(s *story) {
			seen := listed()
			seen.NotAsked = []string{"pve1"}
			moved(s, seen)
		}, []string{"from node pve1 to node pve2", "not asked"}},
		"looked for on another node": {func(s *story) {
			s.put(s.started())
			s.volumesSeen("pve2", listed())
			s.put(s.launching())
		}, []string{"node pve1", "node pve2"}},
		"recorded after the announcement": {func(s *story) {
			s.launched()
			s.volumesSeen("pve1", listed())
		}, []string{"before its announcement"}},
		"not recorded by a process that records them": {func(s *story) {
			s.takeOver("node-a")
			here(s.story("recorded", 106), listed())
			s.done()
		}, []string{"no record of 1 volumes"}},
		"not recorded by a process after it": {func(s *story) {
			s.takeOver("node-a")
			here(s.story("recorded", 106), listed())
			s.takeOver("node-a")
			s.done()
		}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRecord(t)
			r.policy("100-199")
			s := r.story("op", 105)
			tt.tell(s)
			rep := verify(t, r.memory, audit.Options{})
			story, err := audit.Why(t.Context(), audit.NewStoreReader(r.memory), string(s.doc.Nonce))
			if err != nil {
				t.Fatal(err)
			}
			for from, got := range map[string][]audit.Finding{"verify": rep.Findings, "why": story.Findings} {
				switch {
				case len(tt.says) == 0 && len(got) > 0:
					t.Errorf("%s: got %+v, want no finding", from, got)
				case len(tt.says) > 0 && from == "why" && strings.HasPrefix(name, "not recorded"): // takes other ops to tell
				case len(tt.says) > 0 && len(got) != 1:
					t.Errorf("%s: got %+v, want one finding", from, got)
				}
				for _, want := range tt.says {
					if len(got) == 1 && !strings.Contains(got[0].Expected+"; "+got[0].Found, want) {
						t.Errorf("%s: got %+v, want it to say %q", from, got[0], want)
					}
				}
			}
		})
	}
}

func TestAuditComparesVolumesWithTheSignedPlan(t *testing.T) {
	larger := listed()
	larger.Volumes[0].Size, larger.Volumes[0].Expected = 64<<30, 64<<30
	for name, tt := range map[string]struct {
		seen  op.DisksSeen
		found string // in the only finding; empty: none
	}{
		"as signed":                   {listed(), ""},
		"resized since it was signed": {larger, "68719476736 bytes"},
		"lost since it was signed":    {op.DisksSeen{Missing: []string{webDisk}}, "missing on every node that was asked"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRecord(t)
			r.policy("100-199")
			r.takeOver("node-a")
			size := int64(32 << 30)
			f := file(t, r, op.PlanItem{Kind: op.PlanVolume, Name: webDisk, Size: &size})
			f.sign()
			f.put(f.started())
			f.volumesSeen("pve1", tt.seen)
			l := f.launching()
			l.Observed.Plan = f.doc.Expect.Plan
			f.put(l, f.running(), f.succeeded())
			got := verify(t, r.memory, audit.Options{}).Findings
			if tt.found == "" && len(got) > 0 {
				t.Errorf("got %+v, want no finding", got)
			}
			if tt.found != "" && (len(got) != 1 || got[0].Found != tt.found || !strings.Contains(got[0].Expected, "34359738368")) {
				t.Errorf("got %+v, want one that found %q", got, tt.found)
			}
		})
	}
}

func TestAuditCountsVolumesThatWereMissing(t *testing.T) {
	r := newRecord(t)
	r.policy("100-199")
	s := r.story("op", 105)
	s.put(s.started())
	s.volumesSeen("pve1", op.DisksSeen{Missing: []string{webDisk}})
	s.put(s.launching(), s.running(), s.succeeded())
	const note = "volumes that were missing before their op began, which no signed plan shows"
	if rep := verify(t, r.memory, audit.Options{}); !rep.Sound || rep.Notes[note] != 1 {
		t.Errorf("got sound %t and notes %v", rep.Sound, rep.Notes)
	}
}
