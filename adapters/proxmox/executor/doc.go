// Package executor carries out ops of all classes: it observes targets, launches requests, finds an attempt's tasks and
// probes their effects.
//
// executor.go observes targets and composes requests, and launch.go sends them.
// Each launch uses a token made for it (tokenissuer.go), or a login of root@pam to wipe a disk (rootlogin.go).
// verdict.go lists the failures that prove that nothing was started. All others are ambiguous.
//
//   - class_*.go: each class has a [Driver], which observes the target, composes the request, knows the host's
//     refusals, and probes the effect. The plain data of a class is in domain/class.
//   - attempt*.go read an announcement, with its request, target and credential, and find the tasks that it may have
//     started.
//   - probe*.go find out from the state of the host what an attempt did. What can't be read or distinguished is
//     unknown, never guessed. A guest doesn't count as untouched while a child of a killed worker may still change it,
//     or while the host has another task of the attempt.
//   - fence_*.go stop a request that may still arrive, by revoking its token and protecting the guest. Raising a fence
//     only removes rights, and lifting it only reverts the fence's own write.
//
// These rules hold for every class:
//   - A state that a user may have caused proves nothing. A stopped guest doesn't prove that this call stopped it.
//   - A delayed call acts on whatever has the name when it arrives. If a deletion leaves nothing to show what that was, it only
//     counts as a success if its task began within 10 s of the last look. A destroy with its own token is exempt, because the
//     token's right disappears with the guest, unless a backup was restored over the guest meanwhile.
//   - A task's error is only definite if no later stage of the task can raise the same text.
//   - A failed removal on LVM-thin, ZFS, RBD, btrfs or a third-party storage is partial, unless the error comes before any
//     removal or the guest had no snapshots. The latter proves nothing on ZFS and RBD, where other programs make snapshots, too.
//   - A write of the recycle bin's marks starts no task, and carries the configuration's digest. If its answer is lost, another
//     line in the notes changes the digest, so that the lost write fails.
package executor
