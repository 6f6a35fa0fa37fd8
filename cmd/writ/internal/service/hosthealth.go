package service

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// hostHealthEvery is how often the service checks the host, unless something else has done so meanwhile.
const hostHealthEvery = time.Minute

// hostHealth remembers whether the host has answered its last check, so that a scrape needn't call it.
type hostHealth struct {
	service *Service

	failing atomic.Bool
	fresh   atomic.Bool // there is a result that refresh hasn't seen
}

// note stores the result of a check.
func (h *hostHealth) note(ctx context.Context, err error) {
	if errors.Is(ctx.Err(), context.Canceled) {
		return // the caller has left, which says nothing about the host
	}
	h.failing.Store(err != nil)
	h.fresh.Store(true)
}

// recall returns an error if the last check has failed.
func (h *hostHealth) recall(context.Context) error {
	if h.failing.Load() {
		return errors.New("the host has failed its last check")
	}
	return nil
}

func (h *hostHealth) check(ctx context.Context) error {
	_, err := h.service.Host.Version(ctx)
	h.note(ctx, err)
	return err
}

// start keeps the last check recent, also on a standby.
func (h *hostHealth) start(_ context.Context, w *workers) error {
	w.every(hostHealthEvery, h.refresh)
	return nil
}

// refresh checks the host, unless there is a result since the last call.
func (h *hostHealth) refresh(ctx context.Context) {
	if !h.fresh.Load() {
		ctx, cancel := context.WithTimeout(ctx, attentionTimeout)
		defer cancel()
		_ = h.check(ctx) // it notes the result
	}
	h.fresh.Store(false)
}
