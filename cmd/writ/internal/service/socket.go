package service

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"

	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
	"github.com/writ-pve/writ/internal/durable"
)

// startSocket serves the HTTP interface on the socket.
func (h *httpServer) startSocket(ctx context.Context, w *workers) error {
	s := h.service
	path := s.opts.Config.SocketPath()
	listener, err := listenPrivately(ctx, path)
	if err != nil {
		return err
	}
	h.socket = s.api.SocketServer()
	w.run(func(context.Context) {
		if err := s.api.ServeSocket(h.socket, listener); err != nil {
			s.reportFailure(err)
		}
	})
	return nil
}

// listenPrivately creates a socket that only root and this process's user can open. It replaces that of a crashed
// service.
func listenPrivately(ctx context.Context, path string) (net.Listener, error) {
	if info, err := os.Lstat(path); err == nil && info.Mode().Type() != fs.ModeSocket {
		return nil, errors.New("another file has its name")
	}
	if conn, err := localenv.DialSocket(ctx, "unix", path); err == nil {
		return nil, errors.Join(errors.New("another service listens there"), conn.Close())
	}

	// The umask decides a new socket's mode. Create it in a private folder, so that no client can connect before the mode is set.
	private, err := os.MkdirTemp(filepath.Dir(path), ".")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(private) //nolint:errcheck // an empty folder does no harm
	made := filepath.Join(private, "s")
	if longest := max(len(made), len(path)); longest > maxSocketPath {
		return nil, fmt.Errorf("its path needs %d bytes, and sockets may have %d: move store.high_water to a shorter one",
			longest, maxSocketPath)
	}

	listener, err := localenv.Listen(ctx, "unix", made)
	if err != nil {
		return nil, err
	}
	if err = os.Chmod(made, 0o600); err == nil {
		err = durable.Rename(made, path)
	}
	if err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	return listener, nil
}

// maxSocketPath is the limit of macOS. Linux allows four bytes more.
const maxSocketPath = 103

// people returns the names of the policy's people.
func (h *httpServer) people(ctx context.Context) ([]string, error) {
	p, err := h.service.policyInForce(ctx)
	if err != nil {
		return nil, err
	}
	return slices.Sorted(maps.Keys(p.Document().People)), nil
}
