// Package engine runs ops. It takes a submission through dedupe, gate and claim. The claimed op waits for its
// target, is checked again, announced, launched once, followed and verified. Each step is on record before
// the next one begins.
//
// [Engine.RunSignedJob] is the way in. Package job decides each step, as a pure function, and runner.go and carryout.go
// carry out its commands. Package leader decides whether this instance may act at all.
//
// Guarantees:
//
//   - An op is claimed by appending OpStarted at the revision that the dedupe read. Only one claimant wins.
//   - Nothing is sent before OpLaunching is durable, and it is sent once, without any retry.
//   - An error from the host ends an attempt only if it proves that nothing happened. Otherwise the op stays
//     in flight, and recovery settles it.
//   - Success is only recorded if the host's state proves it.
//   - After the claim, the op goes on even if its caller hangs up.
package engine
