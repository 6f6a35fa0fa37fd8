package retention_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/retention"
)

func TestPinLeavesNotesAsTheyWere(t *testing.T) {
	line := retention.PinLine(105, "writ@pve")
	for _, notes := range []string{"", "web-3", "web-3\n", "\nweb-3", "one\r\ntwo", "Temporarily protected by writ, or so I hope"} {
		pinned := retention.WithPin(retention.WithPin(notes, line), line)
		if user, found := retention.PinnedBy(pinned); !found || user != "writ@pve" || strings.Count(pinned, line) != 1 {
			t.Errorf("%q: got %q", notes, pinned)
		}
		if got := retention.WithoutPin(pinned); got != notes {
			t.Errorf("got %q, want %q", got, notes)
		}
	}
}

func TestUnpinningKeepsWhatPeopleHaveAdded(t *testing.T) {
	line := retention.PinLine(105, "writ@pve")
	edited := strings.Replace(line, "Temporarily", "Permanently", 1)
	for notes, want := range map[string]string{
		line + "\nlater": "later", "first\n" + line + "\nlater": "first\nlater", "first\n" + line + " later": "first later", edited: edited,
	} {
		if got := retention.WithoutPin(notes); got != want {
			t.Errorf("%q: got %q, want %q", notes, got, want)
		}
	}
}

func TestPrunedStoragesAreThoseOfJobsThatMayPrune(t *testing.T) {
	const keepThree = "keep-last=3"
	for name, c := range map[string]struct {
		job  retention.Settings
		want []string
	}{
		"a job that prunes":    {retention.Settings{"vmid": "105", "storage": "nas", "prune-backups": keepThree}, []string{"nas"}},
		"a job that keeps all": {retention.Settings{"vmid": "105", "storage": "nas", "prune-backups": "keep-all=1"}, nil},
		"another guest's job":  {retention.Settings{"vmid": "106", "storage": "nas", "prune-backups": keepThree}, nil},
		"a backup server":      {retention.Settings{"vmid": "105", "storage": "pbs", "prune-backups": "keep-all=1"}, []string{"pbs"}},
		"a plain folder":       {retention.Settings{"vmid": "105", "dumpdir": "/mnt/dump", "prune-backups": keepThree}, []string{"nas", "pbs"}},
	} {
		cluster := retention.Cluster{
			Jobs: map[string]retention.Settings{"nightly": c.job},
			Storages: map[string]retention.Settings{
				"nas": {"type": "nfs", "content": "backup"}, "pbs": {"type": "pbs", "content": "backup"}, "lvm": {"content": "images"},
			},
			Guests: map[int]retention.Guest{105: {Node: "pve1"}},
		}
		if got := cluster.PrunedStorages(105); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestRemovingALineLeavesNoOtherOne(t *testing.T) {
	line := retention.PinLine(105, "writ@pve")
	if got := retention.WithoutPin("legal hold\n" + line[:20] + line + line[20:]); got != "legal hold" {
		t.Errorf("got %q", got)
	}
}

func TestEditMayKeepALineButAddNone(t *testing.T) {
	own, foreign := retention.PinLine(105, "writ@pve"), retention.PinLine(105, "other@pve")
	for _, c := range []struct {
		before, after string
		adds          bool
	}{
		{before: "", after: "web"},
		{before: own, after: "web\r\n" + own + "\nchecked"},
		{before: own, after: ""},
		{before: "web", after: "web " + own, adds: true},
		{before: foreign, after: own, adds: true},
		{before: foreign, after: foreign + "\n" + own, adds: true},
	} {
		if got := retention.AddsPin(c.before, c.after); got != c.adds {
			t.Errorf("from %q to %q: got %t", c.before, c.after, got)
		}
	}
}

func TestTemplatesThatCanYieldALine(t *testing.T) {
	line := retention.PinLine(105, "writ@pve")
	for template, want := range map[string]bool{
		"": false, "{{guestname}}": false, "{{cluster}} {{node}} {{vmid}} {{guestname}} goes to the recycle bin": false,
		line: true, `{{guestname}}\n` + line + `\nmore`: true, strings.ReplaceAll(line, "e", "{{guestname}}"): true,
	} {
		if got := retention.MayWritePin(template); got != want {
			t.Errorf("%q: got %t", template, got)
		}
	}
}

func TestJobsOnlyPruneStandardNames(t *testing.T) {
	for volid, want := range map[string]bool{
		"local:backup/vzdump-qemu-105-2027_01_04-02_00_00.vma.zst":     true,
		"local:backup/vzdump-lxc-105-2027_01_04-02_00_00.tar":          true,
		"pbs:backup/ct/105/2027-01-04T02:00:00Z":                       true,
		"local:backup/vzdump-qemu-105-before-upgrade.vma.zst":          false,
		"local:backup/vzdump-qemu-105-2027_01_04-02_00_00-old.vma.zst": false,
		"local:backup/vzdump-qemu-105-2027_01_04-02_00_00.old.vma":     false,
	} {
		if got := retention.IsPrunable(volid); got != want {
			t.Errorf("%s: got %t", volid, got)
		}
	}
}
