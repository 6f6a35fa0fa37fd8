// Package interrupts tests that repeating a command finishes it. It only has tests.
//
// A table lists the commands that write files. Each is interrupted before each of its steps: a change of a file, an append to the
// ledger, or a change on the host. The interruption is a kill, a power cut, a full disk or Ctrl-C. Then the old state or the new one
// must hold, and after a repeat the new one. What a command has confirmed must survive a power cut.
//
// Pebble's writes aren't steps. The tests of its adapters cut the power during a copy of the ledger, and while views are written. So
// store rebuild-views has no row. Neither has rehearse, which waits for people: its own tests interrupt it at each change on the host.
package interrupts
