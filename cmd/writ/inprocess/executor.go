package inprocess

import (
	"context"
	"errors"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// An Executor sends one call to Proxmox VE with the program's own client. It returns the UPID of the host's task, or "" if the call
// has no task. writ checks the target before, and follows the task and verifies the result afterwards.
//
// An Executor must send exactly this call with this token, immediately and only once: without a retry or a redirect. It is called at
// most once for an attempt, and concurrently for different ops. ctx has the deadline of a launch.
//
// After an error, a panic or a timeout, the call may have reached the host, so recovery finds out what happened. The only exception
// is [ErrNotSent].
//
// An Executor only serves the writs that are passed to [Service.RunSignedJob]. writ itself sends the calls for requests, the recycle
// bin, the gateway and disk wipes.
type Executor func(ctx context.Context, call Call) (upid string, err error)

// ErrNotSent is what an [Executor] returns or wraps if it is certain that no byte of the call has left the program. The attempt
// then fails without an effect, and the same writ can run again.
var ErrNotSent = errors.New("the executor sent nothing")

// A Call is a request to the API of Proxmox VE that the ledger has announced. It has no body.
type Call struct {
	Op   signedop.Document // what people have signed; the gate has verified it
	OpID string            // identifies the attempt

	Method string
	URL    string // with all parameters in its query

	// TokenID and Secret are the attempt's API token, for the header "Authorization: PVEAPIToken=TokenID=Secret". Recovery finds the
	// task by this token, and revokes the token to stop a late call. An installation without tokens for attempts passes its shared
	// token. Don't log Secret.
	TokenID, Secret string
}

func (x Executor) senderFor(doc signedop.Document) host.Sender {
	if x == nil {
		return nil
	}
	return func(ctx context.Context, l op.Launching, url, secret string) (string, error) {
		upid, err := x(ctx, Call{Op: doc, OpID: l.OpID, Method: l.Request.Method, URL: url, TokenID: l.Credential, Secret: secret})
		switch {
		case errors.Is(err, ErrNotSent):
			return upid, host.Definite(err)
		case err != nil:
			return upid, errors.New(err.Error()) // ambiguous, whatever it wraps
		}
		return upid, nil
	}
}
