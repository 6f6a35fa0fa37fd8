package call_test

import (
	"errors"
	"net/url"
	"testing"

	"github.com/writ-pve/writ/adapters/gateway/call"
)

func TestCopyPassesOnlyToPlainName(t *testing.T) {
	h := host{"/storage/zfs": {"type": "zfspool"}, "/storage/ceph": {"type": "rbd"}}
	for _, c := range []struct{ storage, target, want string }{
		{"zfs", "vm-9999-snapshot-1f_2", passes},
		{"zfs", "zfs:9999/vm-9999-copy.raw", passes},
		{"zfs", "vm-100-disk-0@%", "refused: target:"},
		{"zfs", "vm-100-disk-0\n", "refused: target:"},
		{"zfs", "101/subvol-101-disk-0.subvol.raw", "refused: target:"},
		{"zfs", "ceph:vm-100-copy", "refused: target:"},
		{"ceph", "vm-100-copy", "refused: on this type of storage"},
		{"unread", "vm-100-copy", "can't read"},
	} {
		h.check(t, "POST", "/nodes/pve1/storage/"+c.storage+"/content/vm-100-disk-0", "target="+url.QueryEscape(c.target), c.want)
	}
}

func TestOnlyFilesOfNoGuestCountAsFiles(t *testing.T) {
	for volume, want := range map[string]bool{
		"local:iso/a.iso": true, "vztmpl/a.tar.zst": true, "local:import/a.qcow2": true, "local:snippets/a.yaml": true,
		"local:iso/old/a.iso": false, "local:snippets/..": false, "iso:100/vm-100-disk-0.raw": false, "local:backup/a.vma": false,
	} {
		v := call.Judge(call.Call{Method: "DELETE", Path: "/nodes/pve1/storage/local/content/" + volume, Params: call.Params{}})
		if v.DeletesFile != want {
			t.Errorf("%s: got %t", volume, v.DeletesFile)
		}
	}
}

// A cephHost answers as Ceph does for the pool "new".
type cephHost struct{ host }

func (h cephHost) AuditedSettings(path string) (map[string]string, error) { return h.Settings(path) }

func (h cephHost) Settings(path string) (map[string]string, error) {
	if path == "/nodes/pve1/ceph/pool/new/status" {
		return nil, errors.New("error with 'osd pool get': mon_cmd failed - unrecognized pool 'new'")
	}
	return h.host.Settings(path)
}

func TestCreatingExistingCephPoolIsAnEdit(t *testing.T) {
	const pools = "/nodes/pve1/ceph/pool"
	h := cephHost{host{
		pools + "/rbd/status":         {"size": "3", "min_size": "2"},
		pools + "/safe/status":        {"size": "4", "min_size": "3"},
		pools + "/ec-metadata/status": {"size": "4", "min_size": "2"},
	}}
	for form, want := range map[string]string{
		"name=new&size=2&min_size=1":     passes,
		"name=rbd&add_storages=1":        passes,
		"name=rbd&size=2&add_storages=1": approval,
		"name=safe":                      approval, // the host's defaults are 3 and 2
		"name=ec&erasure-coding=k%3D2":   "refused: name: pool ec-metadata exists",
		"name=unread&size=3":             "can't read",
	} {
		checkVerdict(t, h, "POST", pools, form, want)
	}
}
