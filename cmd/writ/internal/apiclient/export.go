package apiclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/projections/audit"
)

// An Export is an open export of a ledger.
type Export struct {
	*audit.Export
	io.Closer
	// Service is sending the export. It is nil for a file.
	Service *Client
}

// OpenExport opens a file, or standard input if path is "-". Without a path, it streams the service's export.
func (f Flags) OpenExport(ctx context.Context, path string, stdin io.Reader) (x Export, err error) {
	body, size := io.NopCloser(stdin), int64(0)
	switch path {
	case "-":
		path = "standard input"
	case "":
		if x.Service, err = f.Open(); err != nil {
			return x, err
		}
		resp, err := x.Service.Export(ctx, http.MethodGet, "") //nolint:bodyclose // the caller closes it
		if err != nil {
			return x, err
		}
		path, body, size = x.Service.Base, resp.Body, resp.ContentLength
	default:
		if body, err = os.Open(path); err != nil { //nolint:gosec // the auditor names the file
			return x, fmt.Errorf("--export: %w; name a file that writ audit export has written", files.Error("read", path, err))
		}
		if info := files.Stat(path); info != nil && info.Mode().IsRegular() {
			size = info.Size()
		}
	}

	if x.Export, err = audit.OpenExport(interruptible(ctx, body), size); err != nil {
		return x, errors.Join(fmt.Errorf("%s: %w", path, err), body.Close())
	}
	x.Closer = body
	return x, nil
}

// interruptible returns a reader that ends with ctx, even if r blocks.
func interruptible(ctx context.Context, r io.Reader) io.Reader {
	out, in := io.Pipe()
	go func() {
		_, err := io.Copy(in, r)
		_ = in.CloseWithError(err) // never fails
	}()
	context.AfterFunc(ctx, func() { _ = in.CloseWithError(console.ErrInterrupted) })
	return out
}
