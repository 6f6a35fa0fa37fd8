package feature_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-json-experiment/json"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/feature"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
)

func TestFeaturesOfEvents(t *testing.T) {
	for name, tt := range map[string]struct{ typ, data, want string }{
		"ordinary":                  {op.TypeLaunching, `{"observed":{"found":true}}`, ""},
		"the name within a text":    {op.TypeFailed, `{"message":"{\"observed\":{\"pid\":7}}"}`, ""},
		"the name in another place": {op.TypeLaunching, `{"facts":{"pid":7},"observed":{}}`, ""},
		"an event of another type":  {op.TypeFailed, `{"observed":{"pid":7}}`, ""},
		"a member":                  {op.TypeLaunching, `{"observed":{"pid":7}}`, "just-started"},
		"a type":                    {op.TypeFenced, `{}`, "fence"},
		"a guest's stream":          {bin.TypeOrdered, `{}`, "guest-state"},
		"marks as before": {
			op.TypeLaunching, `{"class":"guest-set-aside","request":{"query":"description=x&onboot=0&protection=1"}}`, "",
		},
		"marks without autostart": {
			op.TypeLaunching, `{"class":"guest-set-aside","request":{"query":"description=x&protection=1"}}`, "bin-marks",
		},
		"a keep as before":      {op.TypeLaunching, `{"class":"guest-keep","request":{"query":"delete=protection&description=x"}}`, ""},
		"a keep without a line": {op.TypeLaunching, `{"class":"guest-keep","request":{"query":"delete=protection"}}`, "bin-marks"},
		"no JSON":               {op.TypeLaunching, `{"observed":{"pid":`, ""},
	} {
		got := feature.Of(tt.typ, []byte(tt.data))
		if (tt.want == "" && len(got) > 0) || (tt.want != "" && (len(got) != 1 || got[0].Name != tt.want)) {
			t.Errorf("%s: got %v, want %q", name, got, tt.want)
		}
	}
}

func TestFeaturesOfPolicies(t *testing.T) {
	with := func(change func(*gate.PolicyDocument, *gate.Role)) gate.PolicyDocument {
		d := gate.PolicyDocument{Version: 1, People: map[string]gate.Person{"alice": {Keys: []gate.Key{{Key: "k", Format: "ssh"}}}}}
		r := gate.Role{
			Holders: []string{"alice"}, Quorum: 1, MaxLifetime: "24h", Allow: []gate.Rule{{Classes: []op.Class{op.GuestDestroy}}},
		}
		change(&d, &r)
		d.Roles = map[string]gate.Role{"operator": r}
		return d
	}
	for want, change := range map[string]func(*gate.PolicyDocument, *gate.Role){
		"": func(*gate.PolicyDocument, *gate.Role) {},
		"passkeys": func(d *gate.PolicyDocument, _ *gate.Role) {
			d.People["alice"].Keys[0].Origins = []string{"https://writ.example.org"}
		},
		"ecdsa-keys":              func(d *gate.PolicyDocument, _ *gate.Role) { d.People["alice"].Keys[0].Key = "ecdsa-sha2-nistp256 AAAA" },
		"rsa-keys":                func(d *gate.PolicyDocument, _ *gate.Role) { d.People["alice"].Keys[0].Key = "ssh-rsa AAAA alice" },
		"standing-orders-allowed": func(_ *gate.PolicyDocument, r *gate.Role) { r.Allow[0].Standing = true },
		"all-storages":            func(_ *gate.PolicyDocument, r *gate.Role) { r.Allow[0].On.Storages = []string{gate.AllStorages} },
		"recycle-bin":             func(_ *gate.PolicyDocument, r *gate.Role) { r.Allow[0].Undo = "14d" },
		"lifetime-in-days":        func(_ *gate.PolicyDocument, r *gate.Role) { r.MaxLifetime = "1d12h" },
	} {
		got := feature.OfPolicy(with(change))
		if (want == "" && len(got) > 0) || (want != "" && (len(got) != 1 || got[0].Name != want)) {
			t.Errorf("got %v, want %q", got, want)
		}
	}
}

func TestRuleForFilesIsAFeature(t *testing.T) {
	for _, topic := range []class.Topic{class.Files, class.Shell} {
		rule := gate.PowerRule{Classes: []op.Class{op.HostCall}, On: gate.On{Topics: []class.Topic{topic}}}
		got := feature.OfPolicy(gate.PolicyDocument{Version: 1, WithoutApproval: []gate.PowerRule{rule}})
		i := slices.IndexFunc(got, func(f *feature.Feature) bool { return f.Name == "files" })
		if (i >= 0) != (topic == class.Files) || (i >= 0 && got[i].Since != feature.AfterSixteenthRelease) {
			t.Errorf("a rule for %s: got %v", topic, got)
		}
	}
}

// An order that is bound to a run shows in the signed document alone.
func TestFeatureOfAnOrderForOneRun(t *testing.T) {
	for _, run := range []*signedop.RunExpect{nil, {Started: 1793498400}} {
		raw, err := signedop.Seal(signedop.Document{
			Version: 1, Nonce: "6f1c9a0e5d7b4c2f8a3e1d0c9b8a7f6e", Audience: "lab/3f9c2ab41d6e4a70", Class: op.GuestStop,
			Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}},
			Expect: signedop.Expect{SMBIOSUUID: "5c6f0a1e-7b2d-4c3f-8a4e-9d0b1c2f3a5e", Volumes: []string{}, Run: run},
			Role:   "operator", RequestedBy: "alice", NotBefore: time.Unix(1793498400, 0).UTC(),
			ExpiresAt: time.Unix(1793502000, 0).UTC(), Reason: "it hangs",
		})
		if err != nil {
			t.Fatal(err)
		}
		data, err := op.Marshal(op.Started{Envelope: raw})
		if err != nil {
			t.Fatal(err)
		}
		if got := feature.Of(op.TypeStarted, data); len(got) > 0 != (run != nil) || (run != nil && got[0].Name != "one-run") {
			t.Errorf("run %v: got features %v", run, got)
		}
	}
}

// Whether a request waits shows in the signed document alone.
func TestFeatureOfAWaitingRequest(t *testing.T) {
	for wait, want := range map[time.Duration]bool{0: false, time.Hour: true} {
		now := time.Unix(1793498400, 0).UTC()
		payload, err := signedop.Document{
			Version: 1, Nonce: "6f1c9a0e5d7b4c2f8a3e1d0c9b8a7f6e", Audience: "lab/3f9c2ab41d6e4a70", Class: op.GuestDestroy,
			Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}},
			Expect: signedop.Expect{SMBIOSUUID: "5c6f0a1e-7b2d-4c3f-8a4e-9d0b1c2f3a5e", Volumes: []string{}},
			Role:   "operator", RequestedBy: "alice", NotBefore: now.Add(wait), ExpiresAt: now.Add(wait + time.Hour), Reason: "retired",
		}.Encode()
		if err != nil {
			t.Fatal(err)
		}
		data, err := op.Marshal(request.Made{Header: request.Header{At: now}, Document: payload})
		if err != nil {
			t.Fatal(err)
		}
		if got := feature.Of(request.TypeMade, data); len(got) > 0 != want {
			t.Errorf("in %s: got features %v", wait, got)
		}
	}
}

func TestFeaturesOfRequestsInTheRecycleBin(t *testing.T) {
	const stay = "1f2e3d4c5b6a79880716253443526170"
	for want, change := range map[string]func(*signedop.Document){
		"":                   func(*signedop.Document) {},
		"empty-bin":          func(d *signedop.Document) { d.AtOnce = true },
		"unmarked-container": func(d *signedop.Document) { d.Expect.WritID = "" },
	} {
		now := time.Unix(1793498400, 0).UTC()
		doc := signedop.Document{
			Version: 1, Nonce: "6f1c9a0e5d7b4c2f8a3e1d0c9b8a7f6e", Audience: "lab/3f9c2ab41d6e4a70", Class: op.GuestDestroy, SetAside: stay,
			Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.LXC, VMID: 105}},
			Expect: signedop.Expect{Name: "cache", MACs: []string{}, Volumes: []string{}, WritID: stay},
			Role:   "operator", RequestedBy: "alice", NotBefore: now, ExpiresAt: now.Add(time.Hour), Reason: "retired",
		}
		change(&doc)
		payload, err := doc.Encode()
		if err != nil {
			t.Fatal(err)
		}
		data, err := op.Marshal(request.Made{Header: request.Header{At: now}, Document: payload})
		if err != nil {
			t.Fatal(err)
		}
		got := feature.Of(request.TypeMade, data)
		if (want == "" && len(got) > 0) || (want != "" && (len(got) != 1 || got[0].Name != want)) {
			t.Errorf("got %v, want %q", got, want)
		}
	}
}

// The first release refuses a policy with a value that it does not know, as one with a member.
func TestFeaturesOfValues(t *testing.T) {
	first := []string{
		"guest-destroy", "restore-overwrite", "snapshot-rollback", "snapshot-delete", "volume-delete", "backup-delete", "storage-wipe",
		"guest-stop", "guest-shutdown", "guest-reboot", "guest-start", "snapshot-create", "backup-create", "ssh", "raw",
	}
	policies := make(map[string]gate.PolicyDocument)
	for _, c := range op.Orderable() {
		policies[string(c)] = gate.PolicyDocument{Benign: []gate.BenignRule{{Callers: []string{"ci"}, Classes: []op.Class{c}}}}
	}
	for f := signedop.Raw; ; f++ {
		if _, err := signedop.ParseFormat(f.String()); err != nil {
			break
		}
		policies[f.String()] = gate.PolicyDocument{
			People: map[string]gate.Person{"alice": {Keys: []gate.Key{{Key: "k", Format: f.String()}}}},
		}
	}
	for value, policy := range policies {
		if got, want := len(feature.OfPolicy(policy)) > 0, !slices.Contains(first, value); got != want {
			t.Errorf("%s: got a feature: %v, want %v", value, got, want)
		}
	}
}

func TestMachineWithoutUUIDIsAFeature(t *testing.T) {
	const id = "0b9e2d3e-6b1a-4f5e-9d57-1f0c8d9a7b42"
	for want, x := range map[bool]signedop.Expect{
		true: {VMGenID: id, Volumes: []string{}}, false: {SMBIOSUUID: id, VMGenID: id, Volumes: []string{}},
	} {
		at := time.Date(2026, 11, 23, 9, 0, 0, 0, time.UTC)
		doc, err := signedop.Document{
			Version: 1, Nonce: "6f1c9a0e5d7b4c2f8a3e1d0c9b8a7f6e", Audience: "lab/3f9c2ab41d6e4a70", Class: op.GuestStop, Role: "operator",
			Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}}, Expect: x,
			RequestedBy: "alice", Reason: "old", NotBefore: at, ExpiresAt: at.Add(time.Hour),
		}.Encode()
		if err != nil {
			t.Fatal(err)
		}
		envelope, err := signedop.Assemble(doc)
		if err != nil {
			t.Fatal(err)
		}
		listed, _ := json.Marshal(map[string]any{"guests": []signedop.GuestIdentity{{VMGenID: map[bool]string{true: id}[want]}}})
		order, _ := json.Marshal(map[string][]byte{"payload": listed})
		for typ, event := range map[string]any{
			op.TypeStarted: map[string][]byte{"envelope": envelope}, standing.TypeMade: map[string][]byte{"envelope": order},
			request.TypeMade: map[string]any{"document": doc, "at": at},
		} {
			data, _ := json.Marshal(event)
			got := feature.Of(typ, data)
			if slices.ContainsFunc(got, func(f *feature.Feature) bool { return f.Name == "no-uuid" }) != want {
				t.Errorf("%s: got %v, want no-uuid: %t", typ, got, want)
			}
		}
	}
}

func TestStandingUndoIsAFeature(t *testing.T) {
	terms, _ := json.Marshal(map[string]string{"undo": "14d"})
	order, _ := json.Marshal(map[string][]byte{"payload": terms})
	made, _ := json.Marshal(map[string][]byte{"envelope": order})
	policy := gate.PolicyDocument{Roles: map[string]gate.Role{"owner": {Allow: []gate.Rule{{StandingUndo: true}}}}}
	for what, got := range map[string][]*feature.Feature{"order": feature.Of(standing.TypeMade, made), "rule": feature.OfPolicy(policy)} {
		if !slices.ContainsFunc(got, func(f *feature.Feature) bool { return f.Name == "standing-undo" }) {
			t.Errorf("%s: got %v", what, got)
		}
	}
}

func TestStandingOrderWithKeptGuestsIsAFeature(t *testing.T) {
	for member, want := range map[string]bool{"kept": true, "guests": false} {
		listed, _ := json.Marshal(map[string]any{member: []signedop.GuestIdentity{{VMID: 105}}})
		order, _ := json.Marshal(map[string][]byte{"payload": listed})
		data, _ := json.Marshal(map[string][]byte{"envelope": order})
		got := feature.Of(standing.TypeMade, data)
		if slices.ContainsFunc(got, func(f *feature.Feature) bool { return f.Name == "lifted-keep" }) != want {
			t.Errorf("%s: got %v, want lifted-keep: %t", member, got, want)
		}
	}
}

func TestOrderForOwnSnapshotsIsAFeature(t *testing.T) {
	order, _ := json.Marshal(map[string][]byte{"payload": []byte(`{"only":{"own_snapshots":true}}`)})
	made, _ := json.Marshal(map[string][]byte{"envelope": order})
	if got := feature.Of(standing.TypeMade, made); !slices.ContainsFunc(got, func(f *feature.Feature) bool { return f.Name == "own-snapshots" }) {
		t.Errorf("got %v", got)
	}
}

func TestCheckKnownNamesNewerVersion(t *testing.T) {
	used := []feature.Used{{Feature: "fence"}, {Feature: "time-travel", Since: "9.0"}}
	if err := feature.CheckKnown(used[:1]); err != nil {
		t.Error(err)
	}
	if err := feature.CheckKnown(used); err == nil || !strings.Contains(err.Error(), `a newer writ ("9.0")`) {
		t.Errorf("got %v", err)
	}
}

func TestCallThatTurnsReplicationOffIsAFeature(t *testing.T) {
	for form, want := range map[string]bool{"scsi0=tank%3Avm-100-disk-0%2Creplicate%3D0": true, "protection=0": false} {
		got := feature.Of(client.TypeOrdered, []byte(`{"intent":{"params":{"form":"`+form+`"}}}`))
		if slices.ContainsFunc(got, func(f *feature.Feature) bool { return f.Name == "replicate-off" }) != want {
			t.Errorf("%s: got %v", form, got)
		}
	}
}
