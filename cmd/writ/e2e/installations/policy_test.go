//go:build slow || long

package installations

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/policychange"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/signedop/passkeytest"
)

// This file has the steps that change the policy, or its file.

const (
	policyName = "policy.yaml"
	operator   = "operator"
	typo       = "benign: [\n"
)

// newKey gives a person a new key, and returns its file.
func (w *world) newKey(person string) string {
	w.keys[person] = person + w.newFile("key")
	w.mustRun("keygen --no-passphrase --person", person, "--out", w.keys[person])
	return w.keys[person]
}

func (w *world) policyFile() gate.PolicyDocument { return w.at.policyFile() }

// policyFile returns what the file says, or nothing if it is broken.
func (in *instance) policyFile() gate.PolicyDocument {
	file, err := config.ReadPolicy(in.Path(policyName))
	if err != nil {
		return gate.PolicyDocument{}
	}
	return file.Document
}

func (w *world) writePolicy(in *instance, doc gate.PolicyDocument) {
	text, err := policychange.TextOf(in.Path(policyName), doc)
	w.must(err)
	w.write(in.Path(policyName), text)
}

// changePolicy runs a command that changes the policy. People don't always remember the standby's file.
func (w *world) changePolicy(d *dice, command string, args ...string) bool {
	if !w.leads {
		return false
	}
	if d.roll(6) == 5 && w.other() == nil {
		w.say("The service is stopped during the next command.")
		w.stopAll()
		defer w.startAll()
	}
	before := w.policyFile()
	w.authorityChanged()
	a := w.run(alice, command, args...)
	w.noteVoidedClicks(a.text)
	after := w.policyFile()
	w.loadable = append(w.loadable, after)
	if a.ok() {
		w.judgeCommand(append(strings.Fields(command), args...), after)
	}
	// A command can write the same policy that an outdated file had.
	wroteIt := strings.Contains(a.text, policyName+".draft") || strings.Contains(a.text, "The policy is in force.")
	switch {
	case after.SameAs(before) && !wroteIt:
	case a.ok():
		w.chose(after)
	default:
		w.drafts = append(w.drafts, after)
	}
	if d.roll(2) == 0 {
		w.copyPolicy(d)
	}
	return true
}

func yesOrNo(d *dice) string { return oneOf(d, "no", "no", "yes") }

func (w *world) invite(d *dice) bool {
	person := ben
	if !w.counts(w.keys[alice], time.Now()) {
		person = alice
	}
	if w.leads && !w.counts(w.keys[person], time.Now()) {
		w.changePolicy(d, "people add-key --yes --load-draft=no", person, w.newKey(person)+".pub")
	}
	return w.changePolicy(d, "invite --no-passkey --approve-shell no --destroy-now yes --load-draft=no", person,
		"--second-person", yesOrNo(d), "--void-clicks", yesOrNo(d))
}

func (w *world) removePerson(d *dice) bool {
	_, known := w.policy.People[ben]
	return known && w.changePolicy(d, "people remove ben --yes --second-person="+yesOrNo(d))
}

func (w *world) revokeKey(d *dice) bool {
	person := oneOf(d, ben, ben, alice)
	key, _, _, _, err := ssh.ParseAuthorizedKey([]byte(w.read(w.keys[person] + ".pub")))
	w.must(err)
	return w.counts(w.keys[person], time.Now()) && w.changePolicy(d, "people revoke", person, "--yes", ssh.FingerprintSHA256(key))
}

func (w *world) confirmPasskey(d *dice) bool {
	if len(w.policy.People[alice].Keys) > 1 {
		return false
	}
	page := w.at.Conf.Serve.URL
	phone, err := passkeytest.New("localhost", page)
	w.must(err)
	signature, err := phone.SignAs(signedop.NewPasskeySSHNamespace, []byte(signedop.NewPasskeyMessage))
	w.must(err)
	reply, err := w.client(w.at).Do(w.T.Context(), http.MethodPost, "/v1/passkeys",
		map[string]any{"key": phone.Line(), "credential": "abc", "origin": page, "signature": signature})
	w.must(err)
	var made struct{ Person, Number string }
	w.must(json.Unmarshal(reply.Body, &made))
	return made.Number != "" && w.changePolicy(d, "passkey confirm --load-draft="+yesOrNo(d), made.Person, made.Number)
}

func (w *world) setUpAgain(d *dice) bool {
	change := oneOf(d, "--empty-bin yes --key "+w.keys[alice]+".pub", "--empty-bin no", "--recycle-bin 10m", "--recycle-bin 15m")
	return w.healthy() && w.changePolicy(d, "setup --yes "+change, "--admin-password-file", servicetest.RootPasswordFile,
		"--load-draft="+yesOrNo(d))
}

func (w *world) addClient(d *dice) bool {
	t := terms{client: tool, onlyOwn: true, undo: oneOf(d, shortUndo, longUndo), limit: 20, validFor: year}
	return w.addClientWith(d, t, "--undo="+minutes(t.undo))
}

func (w *world) addClientWith(d *dice, t terms, flag string) bool {
	ran := w.changePolicy(d, "gateway client add --yes --load-draft=no", tool, "--credential", toolToken, flag, "--key", w.keys[alice])
	if ran {
		w.addedBy(w.outputs[len(w.outputs)-1].text, t, alice, alice)
	}
	return ran
}

// editPolicy changes the policy in an editor. People mostly check and reload it.
func (w *world) editPolicy(d *dice) bool {
	if !w.leads {
		return false
	}
	w.writePolicy(w.at, w.policy)
	doc := w.policyFile()
	reloads := d.roll(5) > 0
	for range 1 + d.roll(3) {
		w.say("alice edits %s: %s.", policyName, edit(d, doc))
	}
	w.writePolicy(w.at, doc)
	w.drafts = append(w.drafts, doc)
	checked := w.run(alice, "policy check", w.at.name+"/"+policyName)
	if !checked.ok() {
		w.writePolicy(w.at, w.policy)
		return true
	}
	if reloads {
		_, err := w.at.Service.ReloadPolicy(w.T.Context()) // as on SIGHUP
		w.say("alice reloads the service%s", outcome(err))
		if err == nil {
			for _, g := range w.releasedBy(doc) {
				if g.unnamedAt = (time.Time{}); !g.namedIn(checked.text) {
					g.unnamedAt = time.Now()
				}
			}
			w.chose(doc)
		}
	}
	return true
}

// edit makes one change, and describes it.
func edit(d *dice, doc gate.PolicyDocument) string {
	role := doc.Roles[operator]
	defer func() { doc.Roles[operator] = role }()
	rule := &role.Allow[0]
	switch d.roll(9) {
	case 0, 1:
		if rule.Backup != "" {
			rule.Backup = ""
			return "guests need no backup"
		}
		rule.Backup = "exists"
		return "guests need a backup"
	case 2, 3, 4:
		if last := len(role.Allow) - 1; role.Allow[last].StandingUndo {
			role.Allow = role.Allow[:last]
			return "the rule for tools is removed"
		}
		role.Allow = append(role.Allow, gate.Rule{Classes: []op.Class{op.GuestDestroy}, On: rule.On, Undo: "10m", StandingUndo: true})
		return "tools get a rule of their own, with an undo of 10m"
	case 5:
		rule.Standing = !rule.Standing
		return "standing is switched " + onOrOff(rule.Standing)
	case 6:
		rule.StandingUndo = !rule.StandingUndo
		return "standing_undo is switched " + onOrOff(rule.StandingUndo)
	case 7:
		keys := doc.People[role.Holders[len(role.Holders)-1]].Keys
		if i := slices.IndexFunc(keys, func(k gate.Key) bool { return k.NotAfter == "" }); i >= 0 && len(role.Holders) > 1 {
			keys[i].NotAfter = time.Now().Add(5 * time.Minute).Format(time.RFC3339)
			return "a key of " + role.Holders[len(role.Holders)-1] + " expires in 5 minutes"
		}
	}
	rule.Undo = oneOf(d, "10m", "15m")
	return "undo is " + rule.Undo
}

func onOrOff(on bool) string { return map[bool]string{true: "on", false: "off"}[on] }

// breakPolicy makes a typing error, or corrects it.
func (w *world) breakPolicy(d *dice) bool {
	in := oneOf(d, w.instances...)
	text, broken := strings.CutSuffix(w.read(in.Path(policyName)), typo)
	if broken {
		w.say("alice corrects the policy file of instance %s.", in.name)
	} else {
		w.say("alice leaves a typing error in the policy file of instance %s.", in.name)
		text += typo
	}
	w.write(in.Path(policyName), text)
	return true
}

// putOldPolicyBack replaces the file with the newest version that had ben, as configuration management might.
func (w *world) putOldPolicyBack(*dice) bool {
	for _, doc := range slices.Backward(w.versions) {
		if doc.HasPerson(ben, time.Now()) {
			w.say("A script puts an earlier policy file back.")
			w.writePolicy(w.at, doc)
			return true
		}
	}
	return false
}

func (w *world) copyPolicy(*dice) bool {
	if w.other() == nil {
		return false
	}
	w.say("alice copies the policy file to instance %s.", w.other().name)
	w.copyToStandby(policyName)
	return true
}

func (w *world) createToken(*dice) bool {
	if w.hasToken || w.other() != nil || !w.policy.HasPerson(ben, time.Now()) {
		return false
	}
	w.hasToken = w.run(alice, "token create bens-script --scope read --owner ben").ok()
	return true
}

// setUndo puts another time in the recycle bin in force. Zero removes the bin.
func (w *world) setUndo(undo time.Duration) {
	doc := w.policyFile()
	rule := &doc.Roles[operator].Allow[0]
	if rule.Undo = minutes(undo); undo == 0 {
		rule.Undo, rule.StandingUndo = "", false
	}
	w.say("alice sets the recycle bin to %s.", undo)
	w.writePolicy(w.at, doc)
	w.copyToStandby(policyName)
	_, err := w.at.Service.ReloadPolicy(w.T.Context())
	w.must(err)
	w.chose(doc)
}

func (w *world) hasBin() bool { return w.policy.Roles[operator].Allow[0].Undo != "" }

// dropBin only begins a history, because the judge doesn't follow guests that outlive their recycle bin.
func (w *world) dropBin(*dice) bool {
	if w.step == 0 {
		w.setUndo(0)
	}
	return w.step == 0
}
