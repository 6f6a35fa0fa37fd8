package esdbserver

import (
	"cmp"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// A readLimit bounds the open subscriptions and reads. Each holds buffers for as long as its client doesn't read.
type readLimit struct {
	slots   chan struct{} // without capacity, there is no limit
	setting string
}

func newReadLimit(cfg Config) readLimit {
	return readLimit{slots: make(chan struct{}, max(0, cfg.MaxReads)), setting: cmp.Or(cfg.MaxReadsSetting, "MaxReads")}
}

func (l readLimit) acquire() (release func(), err error) {
	if cap(l.slots) == 0 {
		return func() {}, nil
	}

	select {
	case l.slots <- struct{}{}:
		return func() { <-l.slots }, nil
	default:
		return nil, status.Errorf(codes.ResourceExhausted,
			"%d subscriptions and reads are open: close those that you don't need, or set %s to more than %[1]d", cap(l.slots), l.setting)
	}
}
