// Package interrupts tests that repeating a command finishes it. It only has tests.
//
// A table lists the commands that write files. Each is interrupted before each of its steps: a change of a file, an append to the
// ledger, or a change on the host. The interruption is a kill, a power cut, a full disk or Ctrl-C. Then the old state or the new one
// must hold, and after a repeat the new one. What a command has confirmed must survive a power cut.
package interrupts
