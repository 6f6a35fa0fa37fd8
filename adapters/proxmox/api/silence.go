package api

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
)

// A Silence lists what has just failed to answer, so that a command needn't wait for it again.
type Silence struct {
	Addresses []string      // hosts and ports
	Nodes     []string      // for requests that another node would forward
	Waited    time.Duration // for each of them
}

type silenceKey struct{}

// WithSilence returns a context under which requests to silent addresses and nodes fail at once, without being sent. Their errors match
// [context.DeadlineExceeded].
func WithSilence(ctx context.Context, s Silence) context.Context {
	return context.WithValue(ctx, silenceKey{}, s)
}

type silentError struct {
	name   string
	waited time.Duration
}

func (e silentError) Error() string {
	return fmt.Sprintf("%s hasn't answered within %s", e.name, e.waited)
}

func (silentError) Unwrap() error { return context.DeadlineExceeded }

// checkSilence returns an error if the context knows an address, or the node in a path, to be silent.
func checkSilence(ctx context.Context, address, path string) error {
	s, _ := ctx.Value(silenceKey{}).(Silence)
	if slices.Contains(s.Addresses, address) {
		return silentError{address, s.Waited}
	}

	for _, node := range s.Nodes {
		if strings.HasPrefix(path, "/nodes/"+node+"/") {
			return silentError{"node " + node, s.Waited}
		}
	}
	return nil
}
