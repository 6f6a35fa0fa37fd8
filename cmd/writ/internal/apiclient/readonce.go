package apiclient

import (
	"context"
	"net/http"
	"sync"
)

type readOnceKey struct{}

// ReadOnce returns a context under which Get asks for each path once, even if that fails. So a command that looks up many arguments
// reads each list once.
func ReadOnce(ctx context.Context) context.Context {
	return context.WithValue(ctx, readOnceKey{}, new(sync.Map))
}

// A sharedRead is the one call for a path. Its result is valid once done is closed.
type sharedRead struct {
	done  chan struct{}
	reply Reply
	err   error
}

// doOnce is Do, but obeys ReadOnce.
func (c *Client) doOnce(ctx context.Context, method, path string, body any) (Reply, error) {
	reads, readsOnce := ctx.Value(readOnceKey{}).(*sync.Map)
	if !readsOnce || method != http.MethodGet {
		return c.Do(ctx, method, path, body)
	}

	stored, isRepeat := reads.LoadOrStore(path, &sharedRead{done: make(chan struct{})})
	read, _ := stored.(*sharedRead)
	if !isRepeat {
		read.reply, read.err = c.Do(ctx, method, path, body)
		close(read.done)
	}

	<-read.done
	return read.reply, read.err
}
