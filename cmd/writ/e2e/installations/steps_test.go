//go:build slow || long

package installations

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// A history is an installation with one or two instances, and what happens to it.
type history struct {
	instances int
	steps     []step
}

// A step is one thing that happens. Its dice choose among what is possible then, so it stays valid without earlier steps.
type step struct {
	kind string
	dice dice
}

// dice hold a step's choices.
type dice int

// roll returns a number below n.
func (d *dice) roll(n int) int {
	got := int(*d) % n
	*d /= dice(n)
	return got
}

func oneOf[T any](d *dice, all ...T) T { return all[d.roll(len(all))] }

// A kind of step. do returns false if the step isn't possible now.
type kind struct {
	name, topics string
	do           func(w *world, d *dice) bool
}

// everyday is the topic that every history has.
const everyday = "everyday"

var kinds = []kind{
	{"wait", everyday, (*world).wait},
	{"remove", everyday, (*world).remove},
	{"keep", "keeps backups rollbacks numbers pins", (*world).keep},
	{"start", "keeps", (*world).clickStart},
	{"change", "keeps", (*world).changeGuest},
	{"request", "requests policy disks numbers", (*world).request},
	{"approve", everyday, (*world).approve},
	{"decline", "requests", (*world).decline},
	{"destroy-now", "requests", (*world).destroyNow},
	{"create", "guests", (*world).create},
	{"detach", "guests host", (*world).detach},
	{"meddle", "guests", (*world).meddle},
	{"back-up-guest", "guests", (*world).backUpGuest},
	{"share", "disks", (*world).share},
	{"snap-guest", "snaps", (*world).snapGuest},
	{"prune", "snaps", (*world).pruneSnapshot},
	{"sign-snaps", "snaps", (*world).signForSnapshots},
	{"reuse", "numbers keeps", (*world).reuse},
	{"neighbour", "backups", (*world).neighbourRemoves},
	{"token", "people", (*world).createToken},
	{"tidy", "rollbacks backups", (*world).tidy},
	{"sign", "orders rollbacks", (*world).signOrder},
	{"renew", "orders", (*world).renewOrder},
	{"void", "orders rollbacks", (*world).voidOrder},
	{"add-client", "orders", (*world).addClient},
	{"freeze", "freezes rollbacks", (*world).freeze},
	{"unfreeze", "freezes", (*world).unfreeze},
	{"invite", "people", (*world).invite},
	{"remove-person", "people", (*world).removePerson},
	{"revoke", "people", (*world).revokeKey},
	{"passkey", "people", (*world).confirmPasskey},
	{"setup", "policy", (*world).setUpAgain},
	{"edit", "policy requests", (*world).editPolicy},
	{"break", "policy outages", (*world).breakPolicy},
	{"copy", "policy", (*world).copyPolicy},
	{"back-up", "backups", (*world).backUp},
	{"restore", "backups numbers", (*world).restore},
	{"snapshot", "rollbacks", (*world).snapshot},
	{"roll-back", "rollbacks", (*world).rollBack},
	{"accept", "rollbacks", (*world).acceptRollback},
	{"restart", "outages policy people", (*world).restart},
	{"nights", "outages", (*world).nights},
	{"disk-fills", "outages", (*world).diskFills},
	{"host-fails", "host disks backups", (*world).hostFails},
	{"token-expires", "host", (*world).tokenExpires},
	{"writes-fail", "host", (*world).writesFail},
	{"storage-fails", "storage", (*world).storageFails},
	{"volume-busy", "storage", (*world).volumeBusy},
	{"dismiss", "storage", (*world).dismiss},
	{"tasks-hang", "waits", (*world).tasksHang},
	{"locks-time-out", "waits", (*world).locksTimeOut},
	{"database-fails", "waits", (*world).databaseFails},
	{"calls-while-off", "waits", (*world).callsWhileOff},
	{"keep-at-halt", "waits", (*world).keepAtHalt},
	{"stop-delayed", "rules", (*world).stopDelayed},
	{"shut-down", "rules", (*world).approveShutdown},
	{"backup-lock", "rules", (*world).backUpOnItsDay},
	{"rotate-while-off", "rules", (*world).rotateWhileOff},
	{"election", "rules", (*world).noDuringElection},
	{"add-job", "", (*world).addJob},
	{"run-job", "pins", (*world).runJob},
	{"protect-backup", "pins", (*world).protectBackup},
	{"edit-notes", "pins", (*world).editNotes},
	{"vault-fails", "pins", (*world).vaultFails},
	{"resize", "forecasts", (*world).resize},
	{"move-pools", "forecasts", (*world).movePools},
	{"repair", everyday, (*world).repair},
	{"old-host", "", (*world).useOldHost},
	{"no-bin", "", (*world).dropBin},
	{"refuse", "", (*world).refuse},
	{"old-file", "", (*world).putOldPolicyBack},
	{"remove-kept", "", (*world).removeKept},
	{"wait-out", "", (*world).waitOut},
}

// motifs are the steps of a topic that only matter in this order, which chance rarely finds.
var motifs = map[string]string{
	"waits":     "remove snapshot remove roll-back keep-at-halt accept",
	"disks":     "sign share host-fails remove-kept approve wait-out",
	"rules":     "sign stop-delayed sign-snaps rotate-while-off",
	"snaps":     "sign-snaps sign-snaps snap-guest prune",
	"numbers":   "back-up remove keep reuse restore remove-kept",
	"rollbacks": "snapshot sign tidy roll-back remove",
	"pins":      "remove protect-backup edit-notes run-job keep wait",
	"forecasts": "remove approve move-pools",
	"backups":   "remove remove host-fails restore repair wait",
}

// withoutBin are the steps of a history whose policy has no recycle bin. Guests go at once there, so it creates more.
var withoutBin = strings.Fields("create create remove remove request approve refuse refuse stop-delayed sign void freeze unfreeze " +
	"restart election host-fails storage-fails repair repair wait")

func kindNamed(name string) int {
	return slices.IndexFunc(kinds, func(k kind) bool { return k.name == name })
}

// randomHistory mixes only a few topics, with random weights. A rare combination is likelier that way than in an even mix.
func randomHistory(seed uint64) history {
	r := rand.New(rand.NewPCG(seed, 0))
	h := history{instances: 1 + r.IntN(3)/2}
	add := func(name string) { h.steps = append(h.steps, step{name, dice(r.IntN(1_000_000))}) }
	mostly := func(names ...string) {
		for _, name := range names {
			if r.IntN(4) > 0 {
				add(name)
			}
		}
	}
	if seed%8 == 5 {
		add("no-bin")
		mostly("remove", "request", "remove", "refuse")
		for range 12 + r.IntN(20) {
			add(withoutBin[r.IntN(len(withoutBin))])
		}
		mostly("repair", "restart", "sign", "remove", "approve", "wait")
		return h
	}
	if seed%3 == 1 { // a uid hides mistakes in the other ways to recognise a guest
		h.steps = append(h.steps, step{kind: "old-host"})
	}
	topics := strings.Fields("keeps requests guests orders freezes people policy backups rollbacks outages host storage disks snaps numbers")
	r.Shuffle(len(topics), func(i, j int) { topics[i], topics[j] = topics[j], topics[i] })
	topics = topics[:[]int{1, 2, 2, 3, 4, len(topics)}[r.IntN(6)]]
	if seed%8 == 0 { // these steps are long
		topics = append(topics, "waits")
	}
	if seed%3 == 0 {
		topics = append(topics, "rules")
	}
	if seed%8 == 7 {
		topics = append(topics, "forecasts")
	}
	if seed%4 == 2 {
		topics = append(topics, "pins")
		add("add-job")
		mostly("protect-backup", "vault-fails", "remove", "repair", "remove", "edit-notes", "run-job", "protect-backup", "edit-notes")
	}
	var urn []string
	for _, k := range kinds {
		switch {
		case k.topics == everyday:
			urn = append(urn, slices.Repeat([]string{k.name}, 1+r.IntN(3))...)
		case slices.ContainsFunc(topics, func(topic string) bool { return strings.Contains(k.topics, topic) }):
			urn = append(urn, slices.Repeat([]string{k.name}, 1<<r.IntN(3))...)
		}
	}
	mostly("edit", "invite", "copy", "sign", "sign", "remove", "back-up", "remove", "snapshot")
	for range 12 + r.IntN(20) {
		add(urn[r.IntN(len(urn))])
		if r.IntN(12) == 0 {
			for name := range strings.FieldsSeq(motifs[topics[r.IntN(len(topics))]]) {
				add(name)
			}
		}
	}
	// A lost no only shows when clients and people try what it forbids.
	mostly("repair", "accept", "restart", "sign", "remove-kept", "approve", "unfreeze")
	add("wait-out")
	mostly("dismiss")
	return h
}

// release returns the version of Proxmox VE on which a history plays; empty for the newest.
func (h history) release() string {
	if len(h.steps) > 0 && h.steps[0].kind == "old-host" {
		return oldRelease
	}
	return ""
}

func (h history) String() string {
	words := []string{strconv.Itoa(h.instances)}
	for _, s := range h.steps {
		words = append(words, fmt.Sprintf("%s:%d", s.kind, s.dice))
	}
	return strings.Join(words, " ")
}

func parseHistory(t *testing.T, text string) (h history) {
	t.Helper()
	count, steps, _ := strings.Cut(text, " ")
	if h.instances, _ = strconv.Atoi(count); h.instances != 1 && h.instances != 2 {
		t.Fatalf("history %q: begin it with the number of instances, 1 or 2", text)
	}
	for word := range strings.FieldsSeq(steps) {
		name, number, _ := strings.Cut(word, ":")
		n, err := strconv.ParseUint(number, 10, 31)
		if err != nil || kindNamed(name) < 0 {
			t.Fatalf("step %q: write a kind and a number, such as wait:3", word)
		}
		h.steps = append(h.steps, step{name, dice(n)})
	}
	return h
}

// settling is the time between two steps.
const settling = 8 * time.Second

func (w *world) play(steps []step) {
	for i, s := range steps {
		w.step = i
		if !kinds[kindNamed(s.kind)].do(w, &s.dice) {
			w.result.Skipped = append(w.result.Skipped, i)
			continue
		}
		w.result.Steps++
		if !strings.HasPrefix(s.kind, "wait") {
			w.actedAt = time.Now()
		}
		w.pass(settling)
		if steps[i].dice%7 == 6 {
			w.judgeAnswers()
		}
	}
	w.isOver = true
	w.look()
	w.judgeAnswers()
	w.judgeStories()
	w.judgeAudit()
	w.judgeDenials()
}

func (w *world) wait(d *dice) bool {
	length := oneOf(d, 1, 2, 4, 12) * int(time.Minute)
	if len(w.status.Bin) == 0 {
		length /= 4
	}
	w.say("%s pass.", time.Duration(length))
	w.pass(time.Duration(length))
	return true
}

// waitOut waits until every guest that may go must be gone.
func (w *world) waitOut(*dice) bool {
	w.say("Time passes.")
	for end := time.Now().Add(2*longUndo + 2*lateBy); w.anyGuestMayGo() && time.Now().Before(end); {
		w.pass(time.Minute)
	}
	w.pass(noticing)
	return true
}
