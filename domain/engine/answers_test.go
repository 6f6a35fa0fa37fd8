package engine_test

import (
	"errors"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/op"
)

// timeout is a launch whose reply is lost. Nothing happens.
func timeout(*hosttest.Host, *op.Launching) (string, error) { return "", errors.New("timeout") }

func finds(s host.TaskSearch) func(*hosttest.Host, *op.Launching) host.TaskSearch {
	return func(*hosttest.Host, *op.Launching) host.TaskSearch { return s }
}

func unfenced(why string) func(*hosttest.Host, *op.Launching) host.Fence {
	return func(*hosttest.Host, *op.Launching) host.Fence { return host.Fence{Reasons: []string{why}} }
}

var noQuorum = unfenced("no quorum")

func found(e op.Effect, why string) *host.Finding {
	return &host.Finding{Evidence: op.Evidence{Effect: e, Reasons: []string{why}}}
}
