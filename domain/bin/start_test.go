package bin_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/bin"
)

func TestKeepPrintsRepairForLostFilesButNotForDisks(t *testing.T) {
	const disk = "scsi1 (local-lvm:vm-105-disk-1)"
	left := bin.MarksRemoved{Missing: []string{
		"cicustom meta (local:snippets/m.yaml)", "cicustom user (local:snippets/u.yaml)", "ide2 (local:iso/user-data-105.iso)", disk,
	}}
	if got := left.LostText(105); !strings.Contains(got, "u.yaml") || !strings.HasSuffix(got, "qm set 105 --delete cicustom,ide2)") {
		t.Errorf("got %q", got)
	}
	if left.Missing = []string{disk}; left.LostText(105) != "its storage has lost "+disk {
		t.Errorf("got %q", left.LostText(105))
	}
}
