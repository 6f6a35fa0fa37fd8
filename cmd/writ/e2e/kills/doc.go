// Package kills tests crash safety by killing the program. It only has tests.
//
// TestKills runs the built program, a ledger on disk and a simulated cluster as separate processes.
// Under load it kills the service with SIGKILL hundreds of times, at random moments that include
// starting and recovering, and restarts it. Meanwhile requests and replies get lost, and workers of
// the cluster die. The operations cover every class and kind of target. At the end the test
// compares the cluster's own account with the record and with the answers that callers got.
//
// TestKillsWhileRequestsWait and TestKillsWhileGuestsAreKept do the same to guests that wait for their day.
//
// TestLedgerKilled kills the ledger instead: writ eventstore, which the service uses over
// EventStoreDB's protocol.
//
// TestPowerLoss runs the engine and the embedded store on a disk that loses any part of what was
// not synced. The host survives and keeps its account.
//
// Four things always hold: a nonce takes effect at most once; nothing takes effect that was not
// announced on record; what is on record as done or as without effect is true; and everything that
// was acknowledged is on record, and has ended or is in the recovery queue.
//
// By default the tests are short. To run them for some minutes:
//
//	go test -tags slow ./cmd/writ/e2e/kills -kills 300 -ledgerkills 20 -losses 200 -timeout 15m -v
package kills
