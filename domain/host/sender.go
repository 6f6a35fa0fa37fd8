package host

import (
	"context"

	"github.com/writ-pve/writ/domain/op"
)

// A Sender sends an announced request in place of the executor's own client. The executor still prepares the launch, and calls
// the Sender at most once for an attempt. url is the request's whole URL, and secret belongs to the announced credential.
//
// A Sender returns the same results as Executor.Launch.
type Sender func(ctx context.Context, announced op.Launching, url, secret string) (upid string, err error)
