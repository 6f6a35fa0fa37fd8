// Package api sends requests to the HTTP API of Proxmox VE. It knows the credentials and which requests may leave the
// process, but nothing of ops.
//
// Proxmox VE has no idempotency keys or preconditions for destructive calls, and may start a task although it answers 500. So
// this client is unusually strict:
//   - Each request needs a call made for it, and each call sends one request (transport.go). Nothing is repeated, and
//     redirects aren't followed.
//   - A request that changes something has its own connection and must be exactly the announced one. Right before it
//     leaves, it is compared with the form of its kind (mutation.go), which is written independently of the code that
//     composes it.
//   - Every status except 200 becomes a *StatusError before it reaches the library go-proxmox. A *RequestError says
//     whether the request may have been sent.
//
// Simple reads use the library's typed calls (typed.go), under the same rules.
package api
