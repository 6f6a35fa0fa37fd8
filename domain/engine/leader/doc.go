// Package leader elects the one instance of an agent that claims, launches and recovers ops. The
// others stand by.
//
// Each takeover is an event in the agent's stream, appended at an exact revision, and the newest one counts
// (lead.go). Its place in the stream is the epoch of the term that it begins. The Elector takes over when the
// leader has resigned, or has sent no heartbeat for the whole lease (heartbeat.go), and steps down when
// another instance has taken over (elector.go). Leadership is checked again right before a request is sent
// (check.go). The first instance that leads raises the ledger's format (format.go).
//
// Two instances may believe for a moment that they lead. That is harmless: only one of them can append the
// next event of an op, and the successor fences its predecessor's requests.
//
// Even the leader must not act on an old copy of the ledger. A restored backup, or a machine that was cloned or reset,
// lacks spent nonces and would run their writs again. The [Detector] has two witnesses outside the ledger: a high-water
// mark (rollback_mark.go), and the credentials of attempts that the host remembers (rollback_host.go). Any doubt
// suspends launching ([Suspension]), until people restore the newest copy or accept this one ([AcceptRollback]). The
// service never uses a time earlier than that of the newest event.
package leader
