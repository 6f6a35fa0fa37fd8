package call_test

import (
	"net/url"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/retention"
)

func TestOnlyRepeatsAreDroppedFromGuestsCall(t *testing.T) {
	const config = "/nodes/pve1/qemu/105/config"
	h := host{config: {"name": "web", "cores": "2", "protection": "1", "cipassword": "**********", "digest": "abc", "unused0": "a:b"}}
	for _, c := range []struct{ form, rest, want string }{
		{"protection=0&name=web&cores=2", "protection=0", "signed: protection=0"},
		{"protection=0&name=web&digest=abc&vmid=105", "digest=abc&protection=0&vmid=105", "signed: protection=0"},
		{"protection=0&delete=ciuser,shares", "protection=0", "signed: protection=0"},
		{"delete=protection,ciuser&name=web", "delete=protection", "signed: delete=protection"},
		{"delete=unused0&name=web", "delete=unused0", "which people can approve"},
		{"protection=0&name=db&cores=2", "name=db&protection=0", "of the call: name. If the tool"},
		{"protection=0&name=web&name=web", "name=web&name=web&protection=0", "of the call: name. If the tool"},
		{"protection=0&delete=cores", "delete=cores&protection=0", "of the call: cores. If the tool"},
		{"protection=0&cipassword=secret", "cipassword=secret&protection=0", "on Proxmox VE's page"},
		{"protection=0&name=web&delete=name", "delete=name&name=web&protection=0", "of the call: name."},
		{"protection=0&ciuser=ann&delete=ciuser", "ciuser=ann&delete=ciuser&protection=0", "of the call: ciuser."},
		{"protection=0&ciuser=", "ciuser=&protection=0", "of the call: ciuser."},
	} {
		rest := remainderOf(t, h, config, c.form)
		got := rest.Verdict.Why
		if rest.Verdict.Kind == call.Orders {
			got = "signed: " + rest.Verdict.Intent.Params.Form
		}
		if form := url.Values(rest.Params).Encode(); form != c.rest || !strings.Contains(got, c.want) || rest.Verdict.Kind == call.Passes {
			t.Errorf("%s\n got %s: %s\nwant %s: %s", c.form, form, got, c.rest, c.want)
		}
	}
}

func TestCallStaysRefusedIfSettingsCannotBeRead(t *testing.T) {
	rest := remainderOf(t, host{}, "/nodes/pve1/lxc/301/config", "protection=0&hostname=web")
	if rest.Verdict.Kind != call.Refused || !rest.Params.Has("hostname") || !strings.HasSuffix(rest.Verdict.Why, "which people can approve") {
		t.Errorf("got %+v", rest)
	}
}

func TestRepeatedScriptOfJobIsNotSigned(t *testing.T) {
	const job, tighter = "/cluster/backup/nightly", "prune-backups=keep-last%3D1&vmid=100%2C101"
	settings := with(pruningJob, "script", "/bin/hook")
	h := newBackupHost(map[string]retention.Settings{"nightly": settings})
	h.host = host{job: settings}

	if v := remainderOf(t, h, job, "script=/bin/hook&"+tighter).Verdict; v.Kind != call.Orders || v.Intent.Params.Form != tighter {
		t.Errorf("the same script: got %s", told(v))
	}
	v := remainderOf(t, h, job, "script=/bin/other&"+tighter).Verdict
	if v.Kind != call.Refused || !strings.HasSuffix(v.Why, "call: script") {
		t.Errorf("another script: got %s", told(v))
	}
	checkVerdict(t, h, "PUT", job, "script=/bin/hook&schedule=22:00", passes)
}

// The host shows a key's fingerprint. If it got that as the key, older backups would be unreadable.
func TestDroppingNeverLetsCallPass(t *testing.T) {
	const storage = "/storage/sealed"
	h := newBackupHost(nil)
	h.cluster.Storages["sealed"] = with(h.cluster.Storages["pbs"], "encryption-key", "1f:2e")
	h.host = host{storage: h.cluster.Storages["sealed"]}

	checkVerdict(t, h, "PUT", storage, "disable=0", passes)
	rest := remainderOf(t, h, storage, "disable=0&encryption-key=1f:2e")
	if rest.Verdict.Kind != call.Refused || !rest.Params.Has("encryption-key") {
		t.Errorf("got %s for %v", told(rest.Verdict), rest.Params)
	}
}

func remainderOf(t *testing.T, h call.Host, path, form string) call.Remainder {
	t.Helper()
	params, err := url.ParseQuery(form)
	if err != nil {
		t.Fatal(err)
	}
	c := call.Call{Method: "PUT", Path: path, Params: call.Params(params)}
	v := call.Judge(c)
	if v.Depends != nil {
		if v, err = v.Depends(h); err != nil {
			t.Fatal(err)
		}
	}
	if !v.MayRepeat(c) {
		t.Fatalf("%s: got %s, want a refusal that may be due to repeats", form, told(v))
	}

	before := url.Values(c.Params).Encode()
	rest := v.WithoutRepeats(c, h)
	if after := url.Values(c.Params).Encode(); after != before {
		t.Errorf("the caller's own call has become %s", after)
	}
	return rest
}

func TestReassigningDropsOnlyTheDefaultOfDelete(t *testing.T) {
	const move = "/nodes/pve1/qemu/105/move_disk"
	host{}.check(t, "POST", move, "disk=scsi1&target-vmid=106&delete=0", approval)
	host{}.check(t, "POST", move, "disk=scsi1&target-vmid=106&delete=1", "refused: delete:")
}
