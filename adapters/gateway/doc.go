// Package gateway serves the API of Proxmox VE to programs that don't know writ.
//
// Reads and harmless writes are forwarded to the host. Destructive calls become ops like any other:
// the gateway sends no destructive request itself, except for stops that the policy lets pass. It refuses calls
// that it can't parse or doesn't know.
//
//   - Package call parses a request and decides what happens to it.
//   - caller*.go identify clients. The gateway has rights of its own, so it must not lend them. It asks the host with
//     the client's own credential whether that is valid, and what it permits.
//   - relay*.go forward requests to the host, and its responses to the client.
//   - reply_*.go write responses in Proxmox VE's formats. Some tools take an error that contains words such as "does
//     not exist" for a success: the guest is gone. So such words are removed from every text.
package gateway
