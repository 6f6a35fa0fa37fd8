package op_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/op"
)

func TestHostCallAcceptsOnlyListedCalls(t *testing.T) {
	node := op.Target{Node: "pve1"}
	vm := op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}}
	const config, move = "PUT /nodes/pve1/qemu/105/config", "POST /nodes/pve1/qemu/105/move_disk"
	for _, tt := range []struct {
		call, form string
		target     op.Target
		want       string // in the error
	}{
		{config, "delete=protection", vm, ""},
		{move, "disk=scsi1&target-vmid=106", vm, ""},
		{"PUT /cluster/backup/nightly", "delete=node&delete=zstd&prune-backups=keep-last%3D1", node, ""},
		{
			"PUT /nodes/pve1/storage/pbs/content/pbs:backup/vm/105/2026-11-01T02:00:00Z", "protected=0",
			op.Target{Node: "pve1", Volume: "pbs:backup/vm/105/2026-11-01T02:00:00Z"},
			"",
		},
		{"DELETE /nodes/pve1/qemu/105", "", vm, "params.call"},
		{"DELETE /storage/a/../../nodes/pve1/qemu/105", "", node, "params.call"},
		{"PUT /cluster/backup/a?x=1", "", node, "params.call"},
		{"POST /nodes/localhost/status", "command=reboot", op.Target{Node: "localhost"}, "params.call"},
		{"PUT /nodes/pve1/storage/a1/content/b1:backup/x", "protected=0", op.Target{Node: "pve1", Volume: "b1:backup/x"}, "params.call"},
		{"POST /nodes/pve1/status", "command=shutdown", node, ""},
		{"POST /nodes/pve1/status", "command=halt", node, "only approve command=reboot"},
		{"PUT /nodes/pve1/ceph/pool/.mgr", "size=2", node, ""},
		{"PUT /nodes/pve1/ceph/pool/..", "size=2", node, "params.call"},
		{"POST /nodes/pve1/status", "", node, "command: missing"},
		{"POST /nodes/pve2/status", "command=reboot", node, "the call is about node pve2"},
		{config, "delete=protection", node, "the call is about qemu 105"},
		{config, "delete=protection%2Cunused0", vm, "only approve delete=protection"},
		{config, "delete=protection&delete=unused0", vm, "give it once"},
		{config, "delete=protection&force=1", vm, "force: people can't approve it"},
		{move, "disk=scsi1&target-vmid=0106", vm, "is not a VMID"},
		{"PUT /storage/local", "storage=other", node, "storage: people can't approve it"},
		{"PUT /storage/local", "shared=1&content=iso", node, "sorted by name"},
		{"PUT /storage/local", "content=iso;shared=1", node, "URL-encoded"},
	} {
		in := op.Intent{Class: op.HostCall, Target: tt.target, Params: op.Params{Call: tt.call, Form: tt.form, Caller: "alice@pve!ci"}}
		if err := in.Check(); (err == nil) != (tt.want == "") || (err != nil && !strings.Contains(err.Error(), tt.want)) {
			t.Errorf("%s %s: got %v, want %q", tt.call, tt.form, err, tt.want)
		}
	}
}

func TestJobMayCoverGuest(t *testing.T) {
	for _, tt := range []struct {
		old, form string
		want      bool
	}{
		{"vmid=104%2C105", "", true},
		{"vmid=1050", "", false},
		{"vmid=105", "vmid=106", false},
		{"all=1", "vmid=106", false},
		{"all=1", "", true},
		{"all=1&exclude=105", "", false},
		{"all=1&exclude=105", "delete=exclude", true},
		{"vmid=106", "all=1", true},
		{"vmid=106", "pool=test", true},
		{"vmid=106", "delete=vmid&exclude=", true},
		{"", "exclude=&vmid=106", true},
		{"exclude=", "", true},
	} {
		c, err := op.Params{Call: "PUT /cluster/backup/nightly", Form: tt.form, Old: tt.old}.ParseCall()
		if err != nil || c.MayCover(105) != tt.want {
			t.Errorf("%s, then %s: got %t, %v", tt.old, tt.form, !tt.want, err)
		}
	}
}

func TestCallChangesCannotDeceive(t *testing.T) {
	c, err := op.Params{
		Call: "PUT /cluster/backup/nightly", Old: "mode=snapshot&node=pve1&prune-backups=keep-last%3D7",
		Form: "comment=t%C3%A4glich&delete=node%2Czstd%2Cscript&mailto=&mode=snapshot&notes-template=a%0A%E2%80%AEb&prune-backups=keep-last%3D1",
	}.ParseCall()
	want := []string{
		`comment: "täglich"`, `mailto: ""`, `node: "pve1" is removed`, "notes-template: a%0A%E2%80%AEb",
		`prune-backups: "keep-last=7" becomes "keep-last=1"`,
		"removed, if set: script, zstd",
	}
	if got := c.Changes(); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
}

func TestWordsOfStorageCallSayWhatItChanges(t *testing.T) {
	const (
		edit, moves, forBackups = "PUT /storage/nas", "also-at-risk=x&", "content=backup%2Ciso"
		isoDir, backupDir       = "content-dirs=iso%3Dx", "content-dirs=backup%3Dx"
		folders, more           = "CHANGE THE FOLDERS of", "CHANGE THE FOLDERS AND BACKUP SETTINGS"
	)
	for _, c := range []struct {
		call, form, old, headline string
		disks, backups            bool
	}{
		{edit, "prune-backups=keep-last%3D1", forBackups, "CHANGE THE RETENTION", false, true},
		{edit, isoDir + "&prune-backups=keep-last%3D1", forBackups + "&" + isoDir, "CHANGE THE RETENTION", false, true},
		{edit, isoDir, moves + forBackups, folders, true, false},
		{edit, isoDir + "&prune-backups=keep-last%3D1", moves + forBackups, more, true, true},
		{edit, backupDir, moves + forBackups, more, true, true},
		{edit, "delete=content-dirs", forBackups + "&" + backupDir, more, true, true},
		{"POST /storage", "content=iso&" + isoDir + "&storage=nas", "also-at-risk=x", "ADD STORAGE nas with its own folders", true, false},
		{"POST /storage", forBackups + "&" + isoDir + "&storage=nas", "also-at-risk=x", "ADD STORAGE nas for backups", true, true},
	} {
		call, err := op.Params{Call: c.call, Form: c.form, Old: c.old}.ParseCall()
		headline, losses := call.Say(call.Headline, ""), strings.Join(call.Losses, "; ")
		hasLosses := strings.Contains(losses, "disks") == c.disks && strings.Contains(losses, "older backups") == c.backups
		if err != nil || !strings.HasPrefix(headline, c.headline) || !hasLosses {
			t.Errorf("%s %s: got %q with the losses %q, %v", c.call, c.form, headline, losses, err)
		}
	}
}
