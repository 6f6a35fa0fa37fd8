package call_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/gateway/call"
)

const tools, web = "/api2/json", "/api2/extjs"

func TestJudgeRequests(t *testing.T) {
	const (
		guest = "/nodes/pve1/qemu/911"
		disks = "/nodes/pve1/storage/local/content/"
		old   = "local:backup/vzdump-qemu-911-2026_12_01-02_00_00.vma.zst"
	)
	for _, tt := range []struct {
		name, method, address, body, want string
	}{
		{"a destroy", "DELETE", tools + guest, "", "orders guest-destroy of qemu 911 (node pve1)"},
		{"with an empty query", "DELETE", tools + guest + "?", "", "orders guest-destroy"},
		{"with a slash and a semicolon", "DELETE", tools + guest + "/?purge=0;purge=1", "", "refused: purge: give it once"},
		{
			"as the web page sends it", "DELETE", web + guest + "?purge=0&_dc=1797889012",
			"", "orders guest-destroy of qemu 911 (node pve1) purge=false",
		},
		{"in disguise", "DELETE", "/api2//json/nodes/pve1%2f%71emu//911/", "", "orders guest-destroy of qemu 911"},
		{
			"of a container that runs", "DELETE", tools + "/nodes/pve1/lxc/911?purge=1&force=1",
			"", "orders guest-destroy of lxc 911 (node pve1) purge=true force=true",
		},
		{"of a number that is none", "DELETE", tools + "/nodes/pve1/qemu/0911", "", "refused: vmid"},
		{"of two guests", "DELETE", tools + guest + "?vmid=912", "", "refused: vmid: the path says"},
		{"of one guest, named twice", "DELETE", tools + guest + "?vmid=911", "", "orders guest-destroy of qemu 911"},
		{"with an odd truth", "DELETE", tools + guest + "?purge=true", "", `refused: purge: "true" is neither 0 nor 1`},
		{"past a lock", "DELETE", tools + guest + "?skiplock=1", "", "refused: skiplock"},
		{"on no node in particular", "DELETE", tools + "/nodes/localhost/qemu/911", "", "refused: node: localhost"},
		{"in a form that has no errors", "DELETE", "/api2/htmljs" + guest, "", "refused: use /api2/json"},
		{"an unknown call", "POST", tools + guest + "/vanish", "", "refused: the gateway doesn't know"},
		{"a known call by another method", "PUT", tools + guest, "", "refused: the gateway doesn't know"},
		{"a longer path", "DELETE", tools + guest + "/config/x", "", "refused: the gateway doesn't know"},

		{"a stop", "POST", tools + guest + "/status/stop", "", "orders guest-stop of qemu 911"},
		{
			"a shutdown", "POST", tools + guest + "/status/shutdown", "timeout=1800",
			"orders guest-shutdown of qemu 911 (node pve1) timeout=1800",
		},
		{"with an odd number", "POST", tools + guest + "/status/shutdown", "timeout=+55", "refused: timeout"},
		{
			"a shutdown of many", "POST", web + "/nodes/pve1/stopall", "force-stop=1&vms=911,912",
			`orders guest-shutdown of each of [911 912] on node "pve1" force_stop=true timeout=180`,
		},
		{
			"of many anywhere", "POST", web + "/cluster/bulk-action/guest/shutdown",
			"force-stop=0&timeout=60&vms=912&vms=911", `orders guest-shutdown of each of [911 912] on node "" force_stop=false timeout=60`,
		},
		{"of all that there are", "POST", web + "/nodes/pve1/stopall", "", "orders guest-shutdown of each of [100 103 301]"},
		{"of an empty list", "POST", tools + "/cluster/bulk-action/guest/shutdown", `{"vms":[]}`, "refused: vms: choose the guests"},
		{"a start of many", "POST", web + "/nodes/pve1/startall", "force=1&vms=911,912", "passes"},
		{"a start", "POST", tools + guest + "/status/start", "timeout=1800", "passes"},
		{
			"a rollback", "POST", tools + guest + "/snapshot/before/rollback", "",
			"orders snapshot-rollback of qemu 911 (node pve1) snapshot=before",
		},
		{
			"a rollback and a start", "POST", tools + guest + "/snapshot/before/rollback", "start=1",
			"orders snapshot-rollback of qemu 911 (node pve1) snapshot=before start=true",
		},
		{
			"a snapshot goes", "DELETE", tools + guest + "/snapshot/before?force=0",
			"", "orders snapshot-delete of qemu 911 (node pve1) snapshot=before",
		},

		{"a disk is detached", "PUT", tools + guest + "/config", "delete=scsi1&name=app-1", "passes"},
		{"a disk is destroyed", "PUT", tools + guest + "/config", "delete=scsi1&force=1", "refused: force"},
		{"by the query", "PUT", tools + guest + "/config?force=1", "delete=scsi1&force=0", "refused: force"},
		{
			"a detached disk is destroyed", "PUT", tools + guest + "/config", "delete=scsi1%20unused0",
			"passes if qemu 911 is the client's own, the only user of the disk, and was never started; else refused: unused0",
		},
		{
			"one of two", "PUT", tools + guest + "/config", "delete=scsi1&delete=unused0",
			"passes if qemu 911 is the client's own, the only user of the disk, and was never started; else refused: unused0",
		},
		{
			"behind a blank that does not break", "PUT", tools + guest + "/config", "delete=scsi1%C2%A0unused0",
			"passes if qemu 911 is the client's own, the only user",
		},
		{
			"by JSON", "POST", tools + guest + "/config", `{"delete":["scsi1","unused0"]}`,
			"passes if qemu 911 is the client's own, the only user",
		},
		{"with force", "PUT", tools + guest + "/config", "delete=unused0&force=1", "passes if"},
		{
			"two of them", "PUT", tools + guest + "/config", "delete=unused0,unused1&protection=0",
			"passes if qemu 911 is the client's own, the only user of the disk, and was never started; else passes if qemu 911 is the client's own, the only user of the disk, and was never started; else passes if qemu 911 is not protected",
		},
		{"unlinked", "PUT", tools + guest + "/unlink", "idlist=scsi1&force=0", "passes"},
		{"unlinked for good", "PUT", tools + guest + "/unlink", "idlist=scsi1&force=1", "refused: force"},
		{"saved memory is thrown away", "PUT", tools + guest + "/config", "delete=vmstate", "refused: vmstate"},
		{
			"protection goes", "PUT", tools + "/nodes/pve1/lxc/911/config", "protection=0",
			"passes if lxc 911 is not protected, or only by the client itself; else orders host-call",
		},
		{
			"protection is deleted", "PUT", tools + guest + "/config", "delete=protection",
			"passes if qemu 911 is not protected, or only by the client itself; else orders host-call",
		},
		{"protection comes", "PUT", tools + guest + "/config", "protection=1", "passes"},
		{"a disk moves", "POST", tools + guest + "/move_disk", "disk=scsi0&storage=local", "passes"},
		{
			"and the old one goes", "POST", tools + guest + "/move_disk", "delete=1&disk=scsi0&storage=local",
			"passes if qemu 911 is the only user of the disk; else refused: delete",
		},
		{
			"a container's", "POST", tools + "/nodes/pve1/lxc/911/move_volume",
			"delete=1&volume=rootfs&storage=local", "passes if lxc 911 is the only user",
		},
		{"and it goes to another guest", "POST", tools + guest + "/move_disk", "delete=1&disk=scsi0&target-vmid=912", "refused: delete"},

		{"a guest is made", "POST", tools + "/nodes/pve1/qemu", "vmid=912&name=app-1", "passes, makes qemu 912 on pve1"},
		{"under an odd number", "POST", tools + "/nodes/pve1/qemu", "vmid=0912", "refused: vmid"},
		{"under no number", "POST", tools + guest + "/clone", "name=x", "refused: newid: missing"},
		{"cloned elsewhere", "POST", tools + guest + "/clone", "newid=912&target=pve2", "passes, makes qemu 912 on pve2"},
		{"restored", "POST", tools + "/nodes/pve1/qemu", "vmid=912&archive=" + old, "passes, makes qemu 912 on pve1"},
		{
			"restored over another", "POST", tools + "/nodes/pve1/qemu", "vmid=911&force=1&storage=local&archive=" + old,
			"orders restore-overwrite of qemu 911 (node pve1) archive=" + old + " storage=local",
		},
		{
			"with a new size", "POST", tools + "/nodes/pve1/qemu",
			"vmid=911&force=1&memory=512&storage=local&archive=" + old, "orders restore-overwrite",
		},
		{
			"to where its disks were", "POST", tools + "/nodes/pve1/qemu", "vmid=911&force=1&archive=" + old,
			"orders restore-overwrite of qemu 911 (node pve1) archive=" + old,
		},
		{"over another, from nothing", "POST", tools + "/nodes/pve1/qemu", "vmid=911&force=1&archive=", "refused: force"},
		{"from what Perl takes for nothing", "POST", tools + "/nodes/pve1/qemu", `{"vmid":911,"force":true,"archive":0}`, "refused: force"},
		{
			"a container, with force", "POST", tools + "/nodes/pve1/lxc",
			"vmid=912&ostemplate=local:vztmpl/x.tar.gz&force=1", "passes, makes lxc 912 on pve1",
		},
		{
			"a container on a new disk", "POST", tools + "/nodes/pve1/lxc",
			"vmid=912&ostemplate=local:vztmpl/x.tar.gz&rootfs=acl%3D1,volume%3Dlocal:8", "passes, makes lxc 912 on pve1",
		},
		{
			"by its size alone", "POST", tools + "/nodes/pve1/lxc",
			"vmid=912&ostemplate=local:vztmpl/x.tar.gz&rootfs=8,size%3D8G", "passes, makes lxc 912 on pve1",
		},
		{
			"a container on another guest's disk", "POST", tools + "/nodes/pve1/lxc",
			"vmid=912&ostemplate=local:vztmpl/x.tar.gz&rootfs=volume%3Dlocal-lvm:vm-914-disk-0", "refused: rootfs",
		},
		{
			"in a folder of the node", "POST", tools + "/nodes/pve1/lxc",
			"vmid=912&ostemplate=local:vztmpl/x.tar.gz&rootfs=/srv", "refused: rootfs",
		},
		{
			"a container over another", "POST", tools + "/nodes/pve1/lxc",
			"vmid=911&ostemplate=" + old + "&force=1&restore=1&storage=local", "orders restore-overwrite of lxc 911",
		},

		{
			"a volume", "DELETE", tools + disks + "local%3A911%2Fvm-911-disk-0.qcow2?delay=5",
			"", "orders volume-delete of volume local:911/vm-911-disk-0.qcow2 (node pve1)",
		},
		{
			"without its storage", "DELETE", tools + disks + "911/vm-911-disk-0.qcow2", "",
			"orders volume-delete of volume local:911/vm-911-disk-0.qcow2 (node pve1)",
		},
		{
			"of another storage", "DELETE", tools + disks + "other:911/vm-911-disk-0.qcow2",
			"", "refused: volume: it is not on storage local",
		},
		{"a backup", "DELETE", tools + disks + old, "", "orders backup-delete of volume " + old},
		{
			"a pool", "DELETE", tools + "/nodes/pve1/disks/lvmthin/data?volume-group=pve&cleanup-disks=1",
			"", "orders storage-wipe of lvmthin pool pve/data (node pve1) cleanup_disks=true",
		},
		{"a disk", "PUT", tools + "/nodes/pve1/disks/wipedisk", "disk=/dev/sdb", "orders storage-wipe of disk /dev/sdb (node pve1)"},
		{"a backup that replaces none", "POST", tools + "/nodes/pve1/vzdump", "vmid=911&remove=0&mode=snapshot", "passes"},
		{"that does not say", "POST", tools + "/nodes/pve1/vzdump", "vmid=911", "passes with remove=0"},
		{"that replaces others", "POST", tools + "/nodes/pve1/vzdump", "vmid=911&remove=1", "passes with remove=0"},
		{
			"by how many are kept", "POST", tools + "/nodes/pve1/vzdump", "vmid=911&prune-backups=keep-last%3D1",
			"passes with prune-backups=keep-all=1",
		},
		{"that keeps all", "POST", tools + "/nodes/pve1/vzdump", "vmid=911&prune-backups=keep-all%3D1", "passes"},

		{
			"in stop mode", "POST", web + "/nodes/pve1/vzdump",
			"vmid=911&mode=stop&remove=0&storage=local&compress=zstd&notes-template=%7B%7Bguestname%7D%7D&notification-mode=auto",
			"passes if guest 911 is stopped; else orders backup-offline",
		},
		{
			"in stop mode, with notes", "POST", web + "/nodes/pve1/vzdump",
			"vmid=911&mode=stop&remove=0&storage=local&notes-template=before",
			"passes if guest 911 is stopped; else refused: notes-template: a backup in stop mode",
		},
		{
			"in stop mode, of two guests", "POST", web + "/nodes/pve1/vzdump",
			"vmid=911,912&mode=stop&remove=0&storage=local", "refused: mode=stop",
		},

		{
			"a cloud-init image", "DELETE", tools + disks + "iso/user-data-911.iso", "",
			"passes if qemu 911 is the client's own and the only user of the image; else orders volume-delete of volume local:iso/user-data-911.iso",
		},
		{"an image of the site", "DELETE", tools + disks + "iso/debian-911.iso", "", "orders volume-delete"},
		{
			"a guest is stopped by HA", "PUT", tools + "/cluster/ha/resources/vm:911",
			"state=disabled", "passes if qemu 911 is stopped; else refused: state=disabled stops",
		},
		{
			"a stopped guest joins HA", "POST", tools + "/cluster/ha/resources", "sid=ct:911&state=stopped",
			"passes if lxc 911 is stopped; else refused: state=stopped stops",
		},
		{"by its number", "POST", tools + "/cluster/ha/resources", "sid=911&state=stopped", "passes if guest 911 is stopped"},
		{"a guest that may be stopped", "PUT", tools + "/cluster/ha/resources/vm:100", "state=stopped", "passes"},
		{"a replication job", "DELETE", web + "/cluster/replication//104-0", "", "orders host-call"},
		{"without its copies", "DELETE", tools + "/cluster/replication/104-0?keep=1", "", "passes"},
		{"a node goes off", "POST", web + "/nodes/pve2/status", "command=shutdown", "orders host-call"},
		{
			"what stops a restore to a free number", "DELETE",
			tools + "/nodes/pve1/tasks/UPID:pve1:0000B346:0007E1CA:6B299BBF:qmrestore:912:root@pam:", "", "passes",
		},
		{
			"what stops its destroy", "DELETE",
			tools + "/nodes/pve1/tasks/UPID:pve1:0000B346:0007E1CA:6B299BBF:qmdestroy:912:root@pam:", "", "refused",
		},
		{"by no number", "POST", tools + "/cluster/ha/resources", "sid=vm:x&state=stopped", "refused: state=stopped"},
		{"a file", "POST", tools + "/nodes/pve1/storage/local/upload", "any file", "passes"},
		{
			"what stops a backup", "DELETE",
			tools + "/nodes/pve1/tasks/UPID:pve1:0000B346:0007E1CA:6B299BBF:vzdump:911:root@pam!lab:", "", "passes",
		},
		{
			"what stops a restore", "DELETE",
			tools + "/nodes/pve1/tasks/UPID%3Apve1%3A0000B346%3A0007E1CA%3A6B299BBF%3Aqmrestore%3A911%3Aroot%40pam%3A", "", "refused",
		},
		{
			"other calls", "POST", tools + "/nodes/pve1/execute",
			`commands=[{"method":"DELETE","path":"qemu/911"}]`, "refused: it runs other calls",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			kind := ""
			if strings.HasPrefix(tt.body, "{") {
				kind = "application/json"
			}
			r := request(tt.method, tt.address, kind, []byte(tt.body))
			c, err := call.Read(r, []byte(tt.body))
			if err != nil {
				t.Fatal(err)
			}
			v := call.Judge(c)
			if v.Depends != nil {
				if v, err = v.Depends(host{}); err != nil {
					t.Fatal(err)
				}
			}
			if got := told(v); !strings.HasPrefix(got, tt.want) {
				t.Errorf("%s %s %s\n got %s\nwant %s", tt.method, tt.address, tt.body, got, tt.want)
			}
		})
	}
}
