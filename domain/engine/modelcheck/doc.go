// Package modelcheck plays all histories of an op with a bounded number of faults, and checks the record.
//
// A world has two instances of the service, up to two submissions of the op, one target and some faults,
// which come in every order. The jobs are the engine's own step function (engine/job) over the real aggregate
// (package op). Around them are models of the ledger, the host, and the rest of the engine. Unless a job waits for
// its turn, its clock gains only a nanosecond per step. So no check of an age or an expiry can hide a missing check.
//
//	host_test.go      the host: its target, tokens, requests and tasks
//	world_test.go     the state of a world, the ledger, and the instances of the service
//	commands_test.go  what can come of each command of a job
//	people_test.go    a wait, a keep and a no, which can come between any two steps
//	turns_test.go     a job's wait for its turn
//	judge_test.go     what must be true in every state
//	explore_test.go   goes through all states, and finds the shortest history to a wrong one
//	memo_test.go      remembers what each job did, as the same result always leads to the same command
//	worlds_test.go    the worlds, and how ops may end in them
//
// The judge doesn't use the engine. It compares the bytes on record with what happened to the target.
//
//	go test ./domain/engine/modelcheck                        # the smallest worlds
//	go test -tags long ./domain/engine/modelcheck   # all worlds
package modelcheck
