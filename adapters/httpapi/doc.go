// Package httpapi serves the HTTP API. It validates requests, passes them to the engine, and turns the engine's results into
// HTTP statuses, reason codes and messages.
//
// A 2xx for a submission means that the op took effect or still may, and that this is on record. After any
// other status the submission did nothing, with two exceptions: after 503 it may be on record, and after 424
// the attempt failed at the host, possibly with an effect. Submitting the same writ again is always safe.
//
// Errors are application/problem+json documents (RFC 9457) with a reason from a closed set. Envelopes, tokens
// and whole nonces never reach the log. Readers never see an envelope that can still be submitted; see
// record/redact.go.
//
// [API.Serve] limits time and size of requests. Without tokens and client certificates, it only listens on
// loopback addresses and only answers requests that are addressed to one.
package httpapi
