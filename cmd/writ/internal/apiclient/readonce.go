package apiclient

import (
	"context"
	"net/http"
	"sync"
)

// ReadingOnce returns a client whose Get asks for each path once, even if that fails. So a command that looks up many arguments
// reads each list once.
func (c *Client) ReadingOnce() *Client {
	copied := *c
	copied.reads = new(sync.Map)
	return &copied
}

// A sharedRead is the one call for a path. Its result is valid once done is closed.
type sharedRead struct {
	done  chan struct{}
	reply Reply
	err   error
}

// doOnce is Do, but obeys ReadingOnce.
func (c *Client) doOnce(ctx context.Context, method, path string, body any) (Reply, error) {
	if c.reads == nil || method != http.MethodGet {
		return c.Do(ctx, method, path, body)
	}

	stored, isRepeat := c.reads.LoadOrStore(path, &sharedRead{done: make(chan struct{})})
	read, _ := stored.(*sharedRead)
	if !isRepeat {
		read.reply, read.err = c.Do(ctx, method, path, body)
		close(read.done)
	}

	<-read.done
	return read.reply, read.err
}
