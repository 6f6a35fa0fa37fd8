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
package bin
