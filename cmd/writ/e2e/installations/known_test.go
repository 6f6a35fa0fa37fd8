//go:build slow || long

package installations

import (
	"strings"
	"testing"
)

// A guest is kept, the machine is restored from an older backup, and another guest goes.
func TestLawsHoldInOneHistory(t *testing.T) {
	r := check(t, parseHistory(t, "1 sign:0 back-up:0 remove:0 keep:0 restore:0 request:2 approve:2 wait-out:0"), false)
	if len(r.Skipped) > 0 || r.Destroys != 1 {
		t.Errorf("got %d destroys, want 1, and skipped the steps %v:\n%s", r.Destroys, r.Skipped, strings.Join(r.Story, "\n"))
	}
}

// Each of these histories breaks a law if a known mistake is made. A random history only has it now and then.
func TestLawsHoldInKnownHistories(t *testing.T) {
	for _, known := range [][2]string{
		{"freeze survives a rollback", "1 sign:0 remove:0 snapshot:0 freeze:0 roll-back:0 accept:0"},
		{"stricter rule survives a restore", "1 back-up:0 edit:1 restore:0"},
		{"second person survives a rollback", "1 snapshot:0 invite:24 roll-back:0 accept:0"},
		{"edit names the guests that it releases", "1 request:0 approve:0 edit:1 wait:3 edit:1 wait:3"},
		{"removed person stays out", "2 invite:0 copy:0 snapshot:0 remove-person:0 roll-back:0 restart:0"},
		{"person of a lost policy stays out", "1 back-up:0 invite:0 remove-person:0 restore:0 old-file:0 restart:0"},
		{"keep doesn't seem to spare a destroyed guest", "1 no-bin:800464 remove:500804 request:96566 approve:836521"},
		{"keep survives a new name", "1 old-host:0 sign:4 remove:1 keep:1 change:1 nights:1 remove:1 wait-out:0"},
		{"keep follows a uid", "1 sign:4 remove:1 keep:1 change:1 nights:1 remove:1 wait-out:0"},
		{"story follows a kept guest across a takeover", "2 request:506745 decline:227273 change:870559 restart:986072 remove-kept:648535"},
		{"story follows a kept machine, too", "2 request:0 decline:0 change:1 restart:0 remove-kept:0"},
		{
			"story doubts an edited guest's heir",
			"1 remove:517945 remove:262045 start:123607 remove:662459 remove:91234 remove:854182 change:678043 remove:703610 reuse:897819 remove:100153",
		},
		{"story doubts a change to an heir", "1 remove:1 keep:1 reuse:0 change:24"},
		{"keep survives a restore", "1 sign:0 back-up:0 remove:0 keep:0 restore:0 sign:0 remove:0 wait-out:0"},
		{
			"kept guest is not stranded again after a rollback",
			"1 sign:924493 remove:346041 void:812468 snapshot:680192 keep:406142 roll-back:325520 remove:280617 accept:719755 " +
				"remove-kept:68713 wait-out:306870",
		},
		{"void hands no guest to an older order", "1 sign:60 sign:0 remove:0 void:0 remove:1"},
		{"rule for a tool drops no backup", "1 edit:276 request:0 approve:0 wait-out:0"},
		{"shared login waits for two signers", "1 invite:750159 remove:931139 approve:535186 wait-out:920395"},
		{"two signers empty the recycle bin", "1 invite:750159 remove:931139 approve:0 approve:12 wait-out:920395"},
		{"earlier backups outlast the job", "1 add-job:0 vault-fails:0 remove:0 repair:0 wait:0 run-job:0"},
		{"copied line lifts no protection", "1 add-job:0 remove:0 protect-backup:0 edit-notes:0 keep:0 wait:0"},
		{"no pin outlasts the wait", "1 add-job:0 remove:0 vault-fails:0 keep:0 wait:1 repair:0 wait:3"},
		{"forecast follows the host", "1 sign:0 remove:0 resize:0 remove:1 move-pools:241 wait-out:0"},
		{"unfreeze gives notice", "1 sign:0 remove:0 freeze:0 wait:3 unfreeze:0 wait:0"},
		{"disabled storage holds its guest", "1 sign:0 remove:0 storage-fails:1 wait:3 repair:0 wait-out:0"},
		{"bin empties despite nights", "1 sign:0 remove:0 nights:3"},
		{"unprotected guest is listed", "1 sign:0 remove:0 writes-fail:1 detach:0 wait:2"},
		{"overdue order keeps its alarm when its cause changes", "1 sign:103863 remove:633797 remove:201725 remove:911960 " +
			"locks-time-out:815393 share:191822 host-fails:827788 remove-kept:102937 wait-out:503005"},
		{"restart loads a stricter file", "1 edit:1 edit:1 edit:0 restart:0 request:0 approve:0 wait-out:0"},
		{"restart drops no backup for tools", "1 edit:151604 edit:27692 edit:531450 restart:0"},
		{"reload limits a key", "1 invite:0 edit:106"},
		{"limit of a key survives a restore", "1 invite:0 back-up:0 edit:106 restore:0"},
		{"takeover undoes no looser policy", "2 edit:1 copy:0 edit:1 restart:0"},
		{"setup returns to an outdated file's policy", "2 setup:75 restart:0 setup:74"},
		{"new client returns to an outdated file's policy", "2 edit:91 restart:0 add-client:0"},
		{"replaced order doesn't revive", "2 invite:900946 sign:485339 sign:982325 edit:832906 edit:18049"},
		{"long reason refuses no removal", "1 edit:453447 sign-snaps:212250 sign-snaps:761080 sign-snaps:177976 remove:467286"},
		{"removal of a person loads no draft", "1 invite:0 edit:1 edit:0 remove-person:0"},
		{"signer learns of an older order for snapshots", "1 sign-snaps:0 sign-snaps:1 snap-guest:0 prune:0"},
		{"order with undo survives a rollback", "1 sign:60 snapshot:0 sign:0 roll-back:0 remove:0"},
		{"deleted trace returns", "1 sign:0 remove:0 snapshot:0 freeze:0 tidy:0 roll-back:0"},
		{"deleted trace returns after a restart", "1 back-up:0 freeze:0 request:1 tidy:1 restore:0"},
		{"accepted trace returns, too", "1 sign:60 snapshot:0 void:0 roll-back:0 accept:0 tidy:0 roll-back:0 remove:0"},
		{"tool spares a disk whose user is off", "1 sign:60 share:2 host-fails:0 remove:2"},
		{"removal spares a disk whose user is off", "1 sign:0 share:2 host-fails:0 remove:2 wait:3"},
		{"approval spares a disk whose user is off", "1 request:2 approve:2 share:2 host-fails:0 wait:3"},
		{"held guest goes when the node is back", "1 sign:0 host-fails:0 remove:2 wait:3 repair:0 wait-out:0"},
		{"restore finishes when the node is back", "1 back-up:0 remove:4 host-fails:0 restore:0 repair:0 wait:3"},
		{"tool spares an unchecked guest", "1 snap-guest:5 back-up:0 remove:5 host-fails:0 restore:0 sign-snaps:0 repair:0 prune:5"},
		{"heir of a destroyed guest isn't kept", "1 sign:0 remove:0 back-up:0 wait:3 reuse:0 restore:0 request:6"},
		{"heir of a stranded guest isn't hidden", "1 remove:300131 back-up:622722 restore:993508 back-up:467740 keep:464105 reuse:627101 restore:133456"},
		{"heir of a kept guest isn't kept", "1 back-up:0 remove:1 keep:1 reuse:0 restore:0 request:6"},
		{"heir of an unread guest isn't kept", "1 back-up:0 remove:4 host-fails:0 keep:4 restore:0 repair:0 wait:3 keep:4 reuse:0 request:6"},
		{"restore leaves another installation's guest", "1 back-up:0 remove:0 neighbour:0 restore:0 wait:0"},
		{"kept becomes vanished while leaving", "1 back-up:0 remove:4 restore:0 host-fails:0 keep:4 back-up:0 repair:0 wait:0 reuse:0 restore:0"},
		{"late comparison leaves it, too", "1 back-up:0 remove:0 neighbour:0 host-fails:0 restore:0 repair:0 wait:2"},
		{"lost: destroy from the recycle bin", "1 sign:0 remove:0 back-up:0 wait:3 restore:0 wait:3"},
		{
			"lost: void of an unknown id",
			"1 remove:64424 back-up:199670 remove:419394 destroy-now:444438 approve:720489 restart:530583 break:10147 destroy-now:286217 " +
				"keep:361320 restore:86457",
		},
		{
			"lost: keep in a halted copy",
			"1 remove:573642 restart:517661 snapshot:668821 remove:307335 roll-back:775227 keep-at-halt:105346 accept:891190",
		},
		{"lost: open request", "1 no-bin:0 request:0 back-up:0 approve:0 restore:0 wait:3"},
		{"lost: whole order", "1 sign:0 back-up:0 remove:0 wait:3 restore:0 wait:3"},
		{"lost: guest has an heir", "1 sign:0 back-up:0 remove:0 wait:3 restore:0 reuse:0 request:6"},
		{"lost: token is gone, too", "1 sign:0 remove:0 back-up:0 wait:3 nights:1 wait:3 restore:0 wait:3"},
		{"lost: rollback of the machine", "1 sign:0 remove:0 snapshot:0 wait:3 roll-back:0 accept:0 wait:3"},
		{"wait: hanging destroy", "1 sign:0 remove:0 remove:1 tasks-hang:0 wait-out:0"},
		{"wait: lock at the removal", "1 locks-time-out:0 wait:3"},
		{"wait: lock at the destroy", "1 sign:0 remove:0 wait:0 locks-time-out:0 wait:0"},
		{"wait: failing database", "2 sign:0 remove:0 database-fails:720 wait-out:0"},
		{"wait: calls go on when the storage is back", "1 calls-while-off:0"},
		{"wait: calls end while the storage is off", "1 calls-while-off:1"},
		{"wait: call survives a restart", "1 snap-guest:0 storage-fails:0 prune:0 restart:0 repair:0 wait:3"},
		{"wait: one alarm despite a restart", "1 sign:0 remove:0 remove:1 storage-fails:0 wait:3 wait:3 restart:0 wait:3"},
		{"wait: keep at a halted copy", "1 sign:0 remove:0 snapshot:0 remove:1 roll-back:0 keep-at-halt:0 accept:0 wait:0"},
		{"no: keep of a delayed call", "1 sign:60 stop-delayed:0"},
		{"no: decline of a delayed call", "1 sign:60 stop-delayed:9001"},
		{"no: void of a delayed call", "1 sign:60 stop-delayed:2"},
		{"no: stop of a delayed call", "1 sign:60 stop-delayed:3"},
		{"no: interrupted tool", "1 sign:60 stop-delayed:4"},
		{"no: new order without a recycle bin", "1 no-bin:0 remove:0 refuse:12 request:1 approve:1"},
		{"no: election", "2 sign:0 remove:0 election:33 election:34 election:35"},
		{"no: void before the views are back", "2 add-client:367975 election:265541"},
		{"lock: shutdown waits for a backup", "2 shut-down:144144 wait-out:0"},
		{"lock: guest is already off", "1 shut-down:145"},
		{"lock: backup on its day", "1 sign:0 remove:0 backup-lock:0"},
		{"rotation while a node is off", "1 sign-snaps:1 rotate-while-off:0 rotate-while-off:1"},
		{"removed person's token stays revoked", "1 invite:0 token:0 back-up:0 remove-person:0 restore:0"},
	} {
		t.Run(known[0], func(t *testing.T) {
			if r := check(t, parseHistory(t, known[1]), false); len(r.Skipped) > 0 && !t.Failed() {
				t.Errorf("the steps with the indexes %v weren't possible", r.Skipped)
			}
		})
	}
}

// The laws promise no destroy while a node is off, but many clusters have a node that is always off.
func TestWorkGoesOnDespiteNodeThatIsOff(t *testing.T) {
	for name, steps := range map[string]string{
		"local disk":                    "1 sign:0 host-fails:0 remove:0 wait:3",
		"approver was shown its guests": "1 host-fails:0 request:2 approve:2 wait:3",
		"people approve a held removal": "1 sign:0 host-fails:0 remove:2 wait:3 request:2 approve:2 wait:3",
		"people approve a tool's call":  "1 sign:60 host-fails:0 remove:2 repair:0 approve:2 wait:3",
		"people destroy at once":        "1 request:2 destroy-now:2 host-fails:0 approve:2",
	} {
		t.Run(name, func(t *testing.T) {
			if r := check(t, parseHistory(t, steps), false); r.Destroys != 1 {
				t.Errorf("got %d destroys, want 1:\n%s", r.Destroys, strings.Join(r.Story, "\n"))
			}
		})
	}
}
