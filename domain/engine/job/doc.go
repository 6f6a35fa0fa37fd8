// Package job decides each step of an op.
//
// A Job is a step function: it takes the result of the last command and returns the next one
// (commands.go). It does no I/O, reads no clock and draws no random numbers. So tests can play every
// order of events, every fault and every crash against the production code.
//
// Start with the table in steps.go, which lists every step in order. There are three kinds of jobs, and each has a file with its
// fields and handlers:
//
//   - A run (run.go) takes a submission through dedupe, gate and claim, and then through a second look to the launch
//     (run_launch.go). On the way, run_guestrecord.go compares the target with what was signed, and with its guest's keeps
//     and waits. The other files run_*.go have the steps that only some ops need: under a standing order, after a shutdown,
//     with a backup that the policy demands, or with a program's own executor.
//   - A recovery (recovery.go) continues an op that was left in flight. It finds the op's task or raises a fence, and
//     launches nothing.
//   - A lift (lift.go) removes the protection that a fence has left on a guest.
//
// The other files are shared. job.go has the Job, append.go records a step, and follow.go follows a
// task until the host proves its effect.
package job
