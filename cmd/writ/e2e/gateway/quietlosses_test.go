//go:build slow || long

package gateway

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
)

func TestEditOfStorageSparesKeyThatItDoesNotName(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t)
		w.Sim.AddStorage(pvesim.Storage{ID: "pbs", Type: "pbs", Shared: true, Content: []string{"backup"}})
		var edits []string
		w.Calls.Sees = func(r pvesim.Request) {
			if r.Method == http.MethodPut && strings.HasSuffix(r.Path, "/storage/pbs") {
				edits = append(edits, r.Query+string(r.Body))
			}
		}
		w.Start()
		alice := pageOf(w, "alice")

		alice.do("PUT", "/storage/pbs", "disable=1&delete=fingerprint&delete=encryption-key")
		if sent := strings.Join(edits, " "); !strings.Contains(sent, "delete=fingerprint") || strings.Contains(sent, "encryption-key") {
			t.Errorf("the host got %q, want the edit without the key's deletion", sent)
		}

		r := alice.asks("PUT", "/storage/pbs", "prune-backups=keep-last%3D1&delete=encryption-key")
		if strings.Contains(string(r.Document), "encryption-key") {
			t.Errorf("people are asked to delete the key: %s", r.Document)
		}
	})
}

func TestDroppingReplicaNeedsApproval(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t, "pve1", "pve2")
		w.Start()
		alice := pageOf(w, "alice")
		drive := func(vmid int, options string) string {
			volume, _, _ := strings.Cut(configValue(w, vmid, "scsi0"), ",")
			return "scsi0=" + url.QueryEscape(volume+","+options)
		}
		w.Sim.AddReplication(911, "pve2")

		alice.do("PUT", "/nodes/pve1/qemu/105/config", drive(105, "replicate=0"))
		alice.do("PUT", config911, "scsi1="+url.QueryEscape("local-lvm:1,replicate=0"))
		alice.do("PUT", config911, drive(911, "replicate=1"))

		w.Sim.EditGuest(911, map[string]string{"protection": "1"})
		alice.wantRefused("PUT", config911, drive(911, "replicate=0")+"&protection=0", "protection in a call of its own")
		alice.wantRefused("PUT", config911, drive(911, "replicate=1,cache=none")+"&protection=0", "protection")
		w.Sim.EditGuest(911, map[string]string{"protection": ""})

		// Terraform also sends what stays as it is.
		form := drive(911, "replicate=off") + "&cores=2&protection=0&smbios1=" + url.QueryEscape(configValue(w, 911, "smbios1"))
		r := alice.asks("PUT", config911, form)
		if got := configValue(w, 911, "scsi0"); strings.Contains(got, "replicate=0") || strings.Contains(got, "off") {
			t.Fatalf("got %s before the approval", got)
		}

		sitetest.Sign(t, w.Service.Desk, w.Bob, r)
		alice.do("PUT", config911, form)
		if o := endedOp(w, r.Nonce); o.Succeeded == nil || configValue(w, 911, "cores") != "2" {
			t.Errorf("the approved call is %s: %+v", o.State, o.Failed)
		}

		alice.do("PUT", config911, drive(911, "replicate=0,cache=none"))
		if open := w.Requests(); len(open) > 0 {
			t.Errorf("got %d requests for a value that stays", len(open))
		}
		w.WantSound()
	})
}

func TestUploadOnlyReplacesFileThatMayBeDeleted(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t)
		for _, name := range []string{"my_os.iso", "spare.iso"} {
			sitetest.NoError(t, w.Sim.AddVolume(pvesim.Volume{VolID: "local:iso/" + name, Node: "pve1", Content: "iso", Size: 1 << 20}))
		}
		w.Sim.EditGuest(911, map[string]string{"ide2": "local:iso/my_os.iso,media=cdrom"})
		w.Start()
		alice := pageOf(w, "alice")

		for _, c := range []struct {
			node, name string
			passes     bool
		}{
			{"pve1", "my_os.iso", false},
			{"pve1", "my os.iso", false},
			{"localhost", "my_os.iso", false},
			{"pve1", "spare.iso", true},
			{"pve1", "new.iso", true},
		} {
			a := alice.upload("/nodes/"+c.node+"/storage/local/upload", c.name)
			if strings.HasPrefix(a.Status, "200") != c.passes || strings.Contains(a.Status, "qemu/911") == c.passes {
				t.Errorf("%+v: got %s", c, a.Status)
			}
		}

		replaceInPolicy(w, "roles:", "without_approval: [{classes: [host-call], on: {topics: [files]}}]\nroles:")
		if a := alice.upload("/nodes/pve1/storage/local/upload", "my_os.iso"); !strings.HasPrefix(a.Status, "200") {
			t.Errorf("with the rule for files: got %s", a.Status)
		}
	})
}

func TestUploadIsJudgedByNameThatHostUses(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const used = "local:iso/b_ro.iso"
		w := newCallSite(t)
		sitetest.NoError(t, w.Sim.AddVolume(pvesim.Volume{VolID: used, Node: "pve1", Content: "iso", Size: 1 << 20}))
		w.Sim.EditGuest(911, map[string]string{"ide2": used + ",media=cdrom"})
		var queries []string
		w.Calls.Sees = func(r pvesim.Request) {
			if r.Upload != nil {
				queries = append(queries, r.Query)
			}
		}
		w.Start()

		for _, c := range []struct {
			query, content, name string
			passes               bool
		}{
			{"", "iso", `filename="büro.iso"`, false},
			{"", "iso", "filename=\"b\xfcro.iso\"", false},
			{"", "iso", `filename="C:\isos\b_ro.iso"`, false},
			{"", "iso", `filename="b_ro.iso"; filename*=UTF-8''free.iso`, false},
			{"?filename=b%C3%BCro.iso", "iso", `filename="free.iso"`, false},
			{"?content=iso", "vztmpl", `filename="b_ro.iso"`, false},
			{"?filename=free.iso", "iso", `filename="b_ro.iso"`, true},
			{"?filename=b%0A/ro.iso", "iso", `filename="free.iso"`, true},
			{"", "iso", `filename="früh.iso"; filename*=UTF-8''b_ro.iso`, true},
		} {
			form := "--b\r\nContent-Disposition: form-data; name=\"content\"\r\n\r\n" + c.content + "\r\n" +
				"--b\r\nContent-Disposition: form-data; name=\"filename\"; " + c.name + "\r\n\r\nimage\r\n--b--\r\n"
			address := w.Gateway + "/api2/json/nodes/pve1/storage/local/upload" + c.query
			r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, address, strings.NewReader(form))
			sitetest.NoError(t, err)
			r.Header.Set("Content-Type", "multipart/form-data; boundary=b")
			r.Header.Set("Cookie", "PVEAuthCookie="+url.QueryEscape(pageOf(w, "alice").ticket))

			if a := w.Send(r); strings.HasPrefix(a.Status, "200") != c.passes || strings.Contains(a.Status, used) == c.passes {
				t.Errorf("%+v: got %s", c, a.Status)
			}
		}

		const want = "content=iso&filename=free.iso content=iso&filename=ro.iso content=iso&filename=fr_h.iso"
		if got := strings.Join(queries, " "); got != want {
			t.Errorf("the host got the queries %q, want what was judged: %q", got, want)
		}
	})
}

func TestMaxfilesOnlyGoesToPeopleIfHostKnowsIt(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t)
		w.Sim.AddStorage(pvesim.Storage{ID: "pbs", Type: "pbs", Shared: true, Content: []string{"backup"}})
		w.Start()
		alice := pageOf(w, "alice")

		a := alice.call("PUT", "/storage/pbs", "maxfiles=2")
		reworded := strings.Contains(a.Message, "unknown") // by the filter for phrases that tools take for a success
		if !strings.Contains(a.Message, "prune-backups") || reworded || len(w.Requests()) > 0 {
			t.Errorf("got %q and %d requests, want only a refusal with the fix", a.Message, len(w.Requests()))
		}

		_, err := w.Sim.Inject(cluster.Fault{
			Kind: cluster.FaultAnswer, Method: "GET", Path: "/version", Status: 200, Reason: "OK", Body: `{"data":{"version":"8.4.5"}}`, Times: -1,
		})
		sitetest.NoError(t, err)
		alice.asks("PUT", "/storage/pbs", "maxfiles=2")
	})
}

func TestToolReplacesItsOwnCloudInitImage(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t)
		w.Start()
		alice, carol := pageOf(w, "alice"), pageOf(w, "carol")
		const upload, image = "/nodes/pve1/storage/local/upload", "user-data-300.iso"

		alice.finish(alice.upload(upload, image).Text())
		alice.do("POST", "/nodes/pve1/qemu", "vmid=300&ide2="+url.QueryEscape("local:iso/"+image+",media=cdrom"))
		if own, other := alice.upload(upload, image), carol.upload(upload, image); own.Text() == "" || !strings.Contains(other.Status, "in use") {
			t.Errorf("the guest's maker got %s, and another client %s", own.Status, other.Status)
		}
	})
}
