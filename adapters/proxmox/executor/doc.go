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
package executor
