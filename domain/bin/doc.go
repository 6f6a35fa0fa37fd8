// Package bin is the state machine of a guest that waits for the day of an op, in the recycle bin or outside it.
//
// People decide about guests, not about requests. So each guest has one stream, guest-<vmid>, and at most one current
// order. A volume that waits has a stream of the same kind, which follows the volume's owner.
//
//	entering → waiting → due → destroying → gone
//	    ↘        ↓       ↙
//	     stranded, or leaving → kept
//
// machine.go has the transitions, and [Next] picks the next step. Package keeper carries the steps out. The engine
// only launches an op that the stream has released, and none that is older than a keep (bar.go). Both use the same check
// for changes (unchanged.go).
//
// These rules keep a guest safe:
//   - Only the ledger and fresh reads can release a guest. What the keeper remembers can only keep a guest or delay its day.
//   - Any change strands the guest, but a start, a rollback, a restore or a removed protection keeps it. An obstacle that can
//     pass, such as a lock, only holds it (release.go).
//   - A task counts as a start if the node's clock or the service's dates it after the request (starts.go).
//   - A wait holds the whole guest (hold.go). It can begin while an op has the guest, so the engine looks for new waits again
//     after the announcement.
//   - Between DetachBegan and DetachEnded, nothing is released, and a missing protection is no keep (detach.go).
//   - Only the keeper can order the ops that set and remove the marks. The stream bin-<set_aside> records when the guest was
//     marked, so that the gate and the audit can count its days without this machine.
package bin
