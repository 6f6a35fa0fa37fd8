// Package simulation plays random histories of the whole service with a simulated ledger, host and clock. It
// checks what must always be true, and only holds tests. Start at TestSeeds (seeds_test.go).
//
// The engine is real, with its gate, policies, signatures, leader election and recovery. Simulated are the
// store as a process reaches it (store_test.go), clocks, people who order and settle ops, others who bypass
// the service, and everything that goes wrong (fate_test.go). There are three kinds of histories:
//
//   - Played histories (sim_test.go) only have ops of class guest-destroy. The host and the adapter's
//     exchanges with it are simulated one by one (host_test.go, executor_test.go, fence_test.go). Only these
//     histories clone machines, or leave children of killed workers running. Some have a batch that queues for slow tokens
//     (burst_test.go). A node of the database may answer reads from an old state (deposed_test.go).
//   - Carried histories (carried_test.go) have ops of every class. The real adapter sends its HTTP requests
//     to a cluster that is simulated by its API (carrier_test.go, world_test.go, adapters/pvesim). The executor of a
//     program that embeds writ sends some of the announced calls. The usual node is lost and returns, and another
//     one replaces it meanwhile. It may be removed from the cluster, and found its own (usualnode_test.go).
//   - Requested histories (requested_test.go) are like these, but people request the destruction of guests, which
//     wait for days, mostly in the recycle bin. Days pass quickly while nothing happens (desk_test.go). A tool with
//     a standing order removes guests, too, and people sign files (tools_test.go). Another tool's standing order has
//     undo, and people renew and void it (cleaner_test.go). In some histories, the ledger is
//     replaced by a backup, or by one of an older version (restored_test.go).
//
// The desk for requests has stand-ins for the views and the service (desk_test.go). There is no gateway, and nothing tends pins. The
// histories in e2e/installations run the real service.
//
// Played histories can't use domain/hosttest, because they pause the host between any two calls to inject a fault there. Their
// host is also much faster than the real adapter. The model checker has a third host, whose whole state it can copy and compare.
//
// # Reproducible histories
//
// A seed always leads to the same history, which runs in a synctest bubble. Each call of a process to the
// outside parks its goroutine. When all goroutines are parked, the scheduler (schedule_test.go) picks a call
// and its fault by the seed, carries it out, and wakes that goroutine. If no call is due, it lets time pass.
// So only one goroutine runs at a time. Each seed is played in two processes, after different seeds, and
// both histories must be equal.
// Two goroutines that the same event woke can make equal calls in either order, so a seed whose histories differ is played
// again. With the race detector, histories aren't compared.
//
// A process can die or pause at each parked call.
//
// # What must always be true
//
// These checks use the host's account (account_test.go) and the stored bytes (check_test.go), and share no
// code with the engine:
//
//   - At most one launch of a nonce has an effect, however many copies of the ledger there are.
//   - Nothing is launched unless its OpLaunching is durable, nor twice under one op id, nor in a term that
//     has ended.
//   - The host accepts a request only for the guest that people signed for. It accepts a backup for any guest, but that
//     task must then have no effect.
//   - Nothing is launched on a target while another launch of the same ledger may still act on it, unless
//     people settled that one as unknown.
//   - OpSucceeded is recorded only after the guest is gone. OpFailed without effect is recorded only once
//     nothing of the attempt can act any more, and stays true until the end of the history.
//   - A process sends at most five calls of a batch after the key that signed it was revoked.
//   - Each claim holds exactly what an authorized person signed.
//   - No instance halts for another copy of the ledger, unless there is one.
//   - In each stream, revisions, hash chain, events, attempts and times are in order.
//
// In carried histories, the target can also be a snapshot, a volume, a backup or a pool. There, OpSucceeded
// of an op that stops or removes something is also true if other people were faster. A snapshot that the host
// has rolled back, and a backup that others have deleted since, count as no effect.
//
// In requested histories (requestjudge_test.go, keepjudge_test.go, holdjudge_test.go):
//
//   - After a keep, no older request or file takes data from the guest. Nor does a standing order, unless people
//     have listed the guest in one since. A tool's request doesn't mark it before people have approved.
//   - While a guest waits, no standing order and no other older request or file takes the guest, or its snapshots,
//     volumes or backups. Only an op that was announced before the wait may still be launched.
//   - Unless people empty the recycle bin, no guest is destroyed before its day, or sooner than its approver was told.
//     No waiting guest is destroyed after it was started or changed. The host lists every task in these histories.
//   - Under a standing order with undo, no guest is destroyed before the order's days have passed, or after a void.
//   - Each call shows a state that the guest's stream had meanwhile. A keep that succeeds is on record, and a guest
//     leaves the recycle bin with its old configuration.
//   - Only documents that people have approved are claimed, and not after an old copy of the ledger was accepted.
//   - In the end, the recycle bin lists exactly the guests that are there, nothing is in flight, and every guest
//     that was due and untouched is gone. People can keep the others.
//
// In some histories, everything is repaired at some time. Then an instance leads, each op ends or is left to
// people, none is left to them if its only task succeeded, people can settle the rest, and each target can be
// used again.
//
// # What the checks excuse
//
// A check only excuses a limit that the manual states, or that is written out beside the check. A limit that can lose data or hide a
// loss belongs in the manual. If a seed shows a fault of the product, keep the fault as a named test: one more read gives the seed
// another history.
//
// docs/limitations.md, "Lost replies and old copies":
//
//   - If the ledger and its high-water mark are rolled back together, only the host's tokens prevent a second
//     effect. The record of a clone, or of an old copy that people accepted, may be wrong, and may lack waits and keeps.
//   - A void works in an old copy, too. If that copy lacks the launch of its op, it records that nothing was sent.
//   - With one shared token, only the guest's protection stops a late request, and tasks of two ops on one
//     guest look alike. People then wait longer before they lift protection, no old ledger is restored, and
//     no request is delivered twice. A late request can still hit the next guest with its VMID.
//
// docs/limitations.md, "Changes just before an operation":
//
//   - writ misses a change after its last look.
//   - A worker of the host doesn't check identities. If a request was accepted for the right guest and is
//     delayed until others have replaced that guest, it hits the new one. Such cases are counted. The same
//     applies to volumes and snapshots.
//
// docs/limitations.md, "The recycle bin, and other guests that wait":
//
//   - A keep or a wait can only stop a file by the clock. A file that was signed within clockError before it may still run.
//   - writ can miss a change that is taken back, such as a new name.
//
// docs/robustness.md, "Assumptions":
//
//   - The host never delays an accepted request for longer than a fence stands (heldNoLonger), and people
//     only lift protection when no accepted request is delayed.
//   - If a request is delivered twice, the first one may fail early and end the attempt, and the second one
//     may still act. Such cases are counted. A restore that is delivered twice restores twice, and a kept guest may be marked again.
//
// docs/requests.md, "States" and "Keep a guest":
//
//   - A locked guest isn't destroyed, and keeps its marks.
//   - A guest that was started or changed stays, and so does one whose request has expired or whose destroy has failed.
//   - A snapshot from the recycle bin brings the marks back.
//
// docs/incidents.md, "The fence":
//
//   - writ may leave a fence's protection to people.
package simulation
