package pvesim_test

import (
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
)

func TestAdminInterface(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	ask := func(method, path, body string) *httptest.ResponseRecorder {
		return askAdmin(t, r.sim, method, path, body)
	}
	const made, done, bad, missing, clash = 201, 204, 400, 404, 409
	for _, c := range []struct {
		method, path, body string
		want               int
	}{
		{"POST", "/guests", `{"kind":"lxc","vmid":201,"name":"ct1","disks":["local:8"],"macs":[""]}`, made},
		{"POST", "/guests", `{"vmid":201}`, clash},
		{"POST", "/guests", `{"wmid":202}`, bad},
		{"POST", "/guests", `{"vmid":202}`, made},
		{"POST", "/guests", `{"vmid":203,"pool":"none"}`, missing},
		{"DELETE", "/guests/202", "", done},
		{"DELETE", "/guests/202", "", missing},
		{"POST", "/guests/201", `{"running":true,"config":{"lock":"backup"},"ha":"started"}`, done},
		{"POST", "/guests/x", `{}`, missing},
		{"POST", "/guests/201/snapshots", `{"name":"s1","description":"before"}`, done},
		{"POST", "/guests/201/snapshots", `{"name":"s1"}`, clash},
		{"POST", "/guests/201/snapshots", `{"name":"1"}`, bad},
		{"DELETE", "/guests/201/snapshots/s1", "", done},
		{"DELETE", "/guests/201/snapshots/s1", "", missing},

		{"POST", "/storages", `{"id":"nfs","type":"nfs","content":["iso","backup"]}`, done},
		{"POST", "/storages", `{"id":"x"}`, bad},
		{"POST", "/volumes", `{"volid":"nfs:iso/a.iso","node":"pve1","size":512,"content":"iso"}`, done},
		{"POST", "/volumes", `{"volid":"no:iso/a.iso","node":"pve1"}`, clash},
		{"DELETE", "/volumes?node=pve1&volid=nfs:iso/a.iso", "", done},
		{"DELETE", "/volumes?node=pve1&volid=nfs:iso/a.iso", "", missing},
		{"POST", "/backups", `{"vmid":201,"storage":"nfs"}`, made},
		{"POST", "/backups", `{"vmid":202,"storage":"nfs"}`, clash},
		{"DELETE", "/storages/nfs", "", done},
		{"POST", "/disks", `{"node":"pve1","devpath":"/dev/sdb","size":1073741824}`, done},
		{"POST", "/disks", `{"node":"pve1","devpath":"/dev/sdc"}`, clash},
		{"POST", "/diskpools", `{"node":"pve1","kind":"zfs","name":"tank","members":["/dev/sdb"]}`, done},

		{"POST", "/users", `{"id":"svc@pve","password":"other word"}`, done},
		{"POST", "/users", `{"id":"gone@pve","password":"other word"}`, missing},
		{"POST", "/nodes/pve2", `{"daemon":"refusing","skew":"-1m"}`, done},
		{"POST", "/nodes/pve2", `{"daemon":"tired"}`, bad},
		{"POST", "/nodes/pve9", `{}`, missing},
		{"POST", "/faults", `{"kind":"task-hold","stage":"start","delay":"2s"}`, made},
		{"POST", "/faults", `{"kind":"meteor"}`, bad},
	} {
		check(t, c.method+" "+c.path+" "+c.body, ask(c.method, c.path, c.body).Code, c.want)
	}
	check(t, "a refusing daemon", r.call("DELETE", "/nodes/pve2/lxc/201", admin, "").Status, 595)
	upid := r.upid("POST", "/nodes/pve1/lxc/201/status/shutdown", admin)
	for path, want := range map[string]string{
		"/guests": `"lock":"backup"`, "/effects": `"guest-destroyed"`, "/requests": `"method":"DELETE"`, "/faults": `"held":1`,
	} {
		if got := ask("GET", path, "").Body.String(); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s in it", path, got, want)
		}
	}
	check(t, "task", r.exit(upid), "running")
	check(t, "release", ask("POST", "/faults/1/release", "").Code, done)
	check(t, "task after the release", r.exit(upid) != "running", true)
	check(t, "remove", ask("DELETE", "/faults/1", "").Code, done)
	check(t, "unknown fault", ask("DELETE", "/faults/9", "").Code, missing)
}

// Each step is a call, its status, and a text that its answer must contain, or after "!" must not contain.
func TestAdminInterfaceChangesTheCluster(t *testing.T) {
	const guest = `POST /guests {"vmid":201,"node":"pve1","disks":["local-lvm:1"]} => 201`
	for name, steps := range map[string][]string{
		"a guest moves": {
			guest, `POST /guests/201 {"node":"pve9"} => 400`, `POST /guests/201 {"node":"pve2"} => 204`, `GET /guests => 200 "node":"pve2"`,
			`GET /volumes => 200 "volid":"local-lvm:vm-201-disk-0"`,
		},
		"replication": {
			guest, `POST /guests/201/replication/run => 404`, `POST /guests/201/replication {"target":"pve9"} => 404`,
			`POST /guests/201/replication {"target":"pve2"} => 201 {"id":"201-0"}`, `POST /guests/201/replication/run => 204`,
			`POST /guests/201/replication {} => 204`, `POST /guests/201/replication/run => 404`,
		},
		"storages and disks": {
			`GET /storages => 200 "id":"local-lvm"`, `DELETE /storages/local-lvm => 204`,
			`DELETE /storages/local-lvm => 204`, `GET /storages => 200 !local-lvm`,
			`POST /disks {"node":"pve1","devpath":"/dev/sdb","size":512} => 204`, `GET /disks => 200 /dev/sdb`,
			`DELETE /disks?node=pve1&devpath=/dev/sdb => 204`,
			`DELETE /disks?node=pve1&devpath=/dev/sdb => 404`, `GET /diskpools => 200 []`,
			`POST /diskpools {"node":"pve1","kind":"zfs","name":"tank"} => 204`, `GET /diskpools => 200 "name":"tank"`,
		},
		"locks": {
			`POST /locks {"node":"pve1","kind":"qemu","vmid":201} => 201 {"id":1}`,
			`POST /locks {"node":"pve1","kind":"qemu","vmid":201} => 409`,
			`POST /locks {"node":"pve1","vmid":201,"migration":true} => 201`, `POST /locks {"node":"pve1","storage":"local"} => 201`,
			`POST /locks {"user_config":true} => 201`, `POST /locks {"user_config":true} => 409`,
			`DELETE /locks/1 => 204`, `DELETE /locks/1 => 404`, `DELETE /locks/9 => 404`,
			`POST /locks {"node":"pve1","kind":"qemu","vmid":201} => 201 {"id":5}`,
		},
		"users": {
			`POST /tokens {"id":"root@pam!mine","expire":1234567} => 204`, `POST /tokens {"id":"root@pam!other"} => 404`,
			`GET /user.cfg => 200 token:root@pam!mine:1234567:`,
		},
		"nodes": {
			`POST /guests {"vmid":201,"node":"pve2","running":true} => 201 "running":true`,
			`POST /nodes/pve2 {"proxy":"hanging","daemon":"silent","quorate":false,"behind":true} => 204`,
			`POST /nodes/pve2 {"proxy":"tired"} => 400`,
			`POST /nodes/pve2 {"corosync":"never-started"} => 204`, `POST /nodes/pve2 {"corosync":"tired"} => 400`,
			`POST /nodes/pve2 {"proxy":"no-route","reload_proxy":true,"kill_proxy":true,"restart_daemon":true,"rotate_tasks":true} => 204`,
			`POST /nodes/pve2 {"up":false} => 204`, `GET /guests => 200 !"running":true`,
		},
	} {
		r := newRig(t, pvesim.Pace{})
		if _, err := r.sim.AddToken("root@pam!mine", pvesim.Token{}); err != nil {
			t.Fatal(err)
		}
		for _, step := range steps {
			call, want, _ := strings.Cut(step, " => ")
			words := append(strings.SplitN(call, " ", 3), "")
			got := askAdmin(t, r.sim, words[0], words[1], words[2])
			status, text, _ := strings.Cut(want, " ")
			text, absent := strings.CutPrefix(text, "!")
			if strconv.Itoa(got.Code) != status || strings.Contains(got.Body.String(), text) == absent {
				t.Errorf("%s: %s: got %d %s", name, step, got.Code, got.Body)
			}
		}
	}
}

func TestAdminInterfaceKillsTasksAndFillsUserConfig(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	askAdmin(t, r.sim, "POST", "/guests", `{"vmid":201}`)
	askAdmin(t, r.sim, "POST", "/faults", `{"kind":"task-hold","stage":"start"}`)
	upid := r.upid("DELETE", "/nodes/pve1/qemu/201", admin)
	check(t, "kill", askAdmin(t, r.sim, "POST", "/tasks/"+upid+"/kill", "").Code, 204)
	check(t, "task", r.exit(upid), "unexpected status")
	check(t, "kill again", askAdmin(t, r.sim, "POST", "/tasks/"+upid+"/kill", "").Code, 404)
	check(t, "forget", askAdmin(t, r.sim, "DELETE", "/tasks/"+upid, "").Code, 204)
	check(t, "task is known", r.call("GET", "/nodes/pve1/tasks/"+upid+"/status", admin, "").Status == 200, false)
	check(t, "fill", askAdmin(t, r.sim, "POST", "/user.cfg", `{"free":1000}`).Code, 204)
	check(t, "user.cfg is large", r.sim.UserConfigSize() > 100_000, true)
}

func askAdmin(t *testing.T, sim *pvesim.Sim, method, path, body string) *httptest.ResponseRecorder {
	t.Helper()
	w := httptest.NewRecorder()
	sim.Handler().ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), method, "/sim"+path, strings.NewReader(body)))
	return w
}
