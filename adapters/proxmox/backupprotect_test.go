package proxmox_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// protectEarlier adds protected backups of guests that had the VMID before.
func (r *recycledRig) protectEarlier(n int, typ string) {
	for i := range n {
		id := fmt.Sprintf("pbs:backup/%s/107/2020-01-%02dT00:00:00Z", typ, i+1)
		r.Add(r.Sim.AddVolume(pvesim.Volume{
			VolID: id, Node: "pve1", VMID: 107, Size: 9, Content: "backup", Format: "pbs-" + typ, Protected: true,
		}))
	}
}

func (r *recycledRig) protection(v pvesim.Volume) *proxmoxtest.Order {
	return r.Order(op.Intent{
		Class: op.BackupProtect, Target: op.Target{Node: "pve1", Volume: v.VolID}, Params: op.Params{SetAside: string(setAside)},
	})
}

func TestProtectedBackupKeepsItsNotes(t *testing.T) {
	const line = "Protected by writ (1f2e3d4c): the policy only lets its guest be destroyed with this backup."
	for storage, notes := range map[string]string{"pbs": "web-1\npassword: 100% geheim ü", "local": ""} {
		t.Run(storage, func(t *testing.T) {
			r := newRecycledRig(t, pvesim.QEMU, nil)
			v := r.save(storage)
			r.AsRoot("PUT", inventory.VolumePath("pve1", v.VolID)+"?notes="+url.QueryEscape(notes))
			for i := range 2 { // the second adds no line
				o := r.protection(v)
				o.A.Nonce = op.Nonce(fmt.Sprintf("%032x", i+1))
				o.L.Nonce, o.L.OpID = o.A.Nonce, string(o.A.Nonce[12:])
				_, o.L.Credential, _ = o.X.Request(o.A, o.L.Observed)
				if _, err := o.Launch(t.Context()); err != nil || strings.Contains(o.L.Request.Query, "geheim") {
					t.Fatalf("got %v for %+v; want success, without the notes on record", err, o.L.Request)
				}
				if f, err := o.X.Probe(t.Context(), o.L, "OK", nil); err != nil || f.Evidence.Effect != op.EffectDone {
					t.Errorf("probe: got %+v, %v; want done", f, err)
				}
			}
			if got, err := r.Host.BackupNotes(t.Context(), "pve1", v.VolID); err != nil || got != strings.TrimSpace(notes+"\n"+line) {
				t.Errorf("notes: got %q, %v", got, err)
			}
			r.save(storage) // a newer one needn't be protected, too
			r.query.Protect = true
			if got, err := r.Host.FindBackup(t.Context(), r.query); err != nil || got.Seen == nil ||
				got.Seen.ID != v.VolID || !got.Seen.Protected {
				t.Errorf("got %+v, %v; want %s, protected", got, err, v.VolID)
			}
		})
	}
}

// The search and the host agree on how many backups can be protected.
func TestLimitOfProtectedBackups(t *testing.T) {
	for name, c := range map[string]struct {
		earlier    int
		typ, limit string
		full       bool
	}{
		"four":                 {4, "vm", "", false},
		"five":                 {5, "vm", "", true},
		"five of a container":  {5, "ct", "", false},
		"five without a limit": {5, "vm", "-1", false},
		"a lower limit":        {1, "vm", "1", true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRecycledRig(t, pvesim.QEMU, nil)
			if c.limit != "" {
				r.Sim.EditStorage("pbs", func(s *pvesim.Storage) { s.Options = map[string]string{"max-protected-backups": c.limit} })
			}
			r.protectEarlier(c.earlier, c.typ)
			o := r.protection(r.save("pbs"))
			r.query.Protect = true
			got, err := r.Host.FindBackup(t.Context(), r.query)
			if err != nil || (got.Seen == nil) != c.full ||
				strings.Contains(got.Lacks, "raise the storage's max-protected-backups") != c.full {
				t.Errorf("search: got %+v, %v; want no room: %t", got, err, c.full)
			}
			if _, err := o.Launch(t.Context()); (err != nil) != c.full || (c.full && !host.IsDefinite(err)) {
				t.Errorf("launch: got %v; want a definite error: %t", err, c.full)
			}
		})
	}
}

// Nothing at the host stops a request that has passed the check of its token.
func TestLostProtectionIsNotFenced(t *testing.T) {
	r := newRecycledRig(t, pvesim.QEMU, nil)
	o := r.protection(r.save("pbs"))
	if f, err := o.X.Fence(t.Context(), o.L, nil); err != nil || f.Confirmed {
		t.Errorf("got %+v, %v; want no confirmed fence", f, err)
	}
}
