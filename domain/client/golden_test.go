package client_test

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/golden"
)

// The golden files are events as stored, which must stay readable.
func TestEventsAsStored(t *testing.T) {
	h := client.Header{Client: "terraform", Agent: "lab", Instance: "i-1", Epoch: 3, At: start}
	web := client.Guest{Type: op.QEMU, VMID: 911, Name: "web-3", SMBIOSUUID: "5c6f0d9e-8b7a-4c3d-9e2f-1a0b3c4d5e6f"}
	box := client.Guest{
		Type: op.LXC, VMID: 912, Name: "box", MACs: []string{"BC:24:11:0A:0B:0C"}, WritID: "0123456789abcdef0123456789abcdef",
	}
	destroy := op.Intent{
		Class: op.GuestDestroy, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 911}},
		Params: op.Params{Purge: new(true)},
	}
	const nonce = "6f1c9a0e5d7b4c2f8a3e1d0c9b8a7f6e"
	for _, e := range []client.Event{
		&client.MadeGuest{
			Header: h, Guest: web, Node: "pve1", UPID: "UPID:pve1:0000A1B2:00C3D4E5:6743F2A0:qmclone:100:root@pam!terraform:",
		},
		&client.SawGuests{Header: h, Guests: []client.Guest{web, box}},
		&client.FoundTaken{Header: h, VMID: 911},
		&client.Disguised{Header: h, VMID: 911},
		&client.Owns{
			Header: h, VMID: 911, UPID: "UPID:pve1:0000A1B2:00C3D4E5:6743F2A0:qmclone:100:root@pam!terraform:",
			Protection: true, Disks: []string{"tank:vm-911-disk-0"},
		},
		&client.Protected{Header: h, VMID: 911, Digest: "5e7302453c12fa48d9201488843c5eff92f862dc", Until: start.Add(time.Hour)},
		&client.MadeSnapshot{
			Header: h, UPID: "UPID:pve1:0000A1B2:00C3D4E5:6743F2A0:qmsnapshot:911:root@pam!terraform:",
			Snapshot: client.Snapshot{
				Guest: signedop.GuestIdentity{Type: op.QEMU, VMID: 911, SMBIOSUUID: web.SMBIOSUUID}, Name: "daily", Time: start.Unix(),
			},
		},
		&client.LostSnapshot{Header: h, VMID: 911, Name: "daily"},
		&client.BeganSnapshot{Header: h, Guest: web},
		&client.Moved{
			Header: h, VMID: 911, Node: "pve1",
			UPID: "UPID:pve1:0000A1B2:00C3D4E5:6743F2A0:qmmove:911:root@pam!terraform:",
			From: "local dir /var/lib/vz", To: "second dir /mnt/second",
		},
		&client.Ordered{
			Header: h, Nonce: nonce, UPID: "UPID:pve1:5000A1B2:00C3D4E5:6743F2A0:qmdestroy:911:root@pam!terraform:",
			Intent: destroy, Guest: &web,
		},
		&client.Refused{Header: h, Nonce: nonce, Intent: destroy, Guest: &web, Why: "another one is meant", Until: start.Add(time.Hour)},
	} {
		data, err := op.Marshal(e)
		if err != nil {
			t.Fatal(err)
		}
		golden.Compare(t, filepath.Join("testdata", "events", e.Type()+".json"), data)
		again, err := client.Decode(e.Type(), data)
		if err != nil {
			t.Fatalf("%s can't be read: %v", e.Type(), err)
		}
		if back, err := op.Marshal(again); err != nil || string(back) != string(data) {
			t.Errorf("%s: read and written again it is %s, %v", e.Type(), back, err)
		}
	}
}
