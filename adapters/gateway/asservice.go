package gateway

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
)

// The host lets some callers change what they may not read. writ asks for no further right, so the service reads that for them. The
// caller's right to the change must have been checked before, and no answer to the caller may contain what was read.

// A dataReader decodes the data of a path. If the host refuses, the error is a *Refusal.
type dataReader interface {
	Read(ctx context.Context, path, query string, into any) error
}

// A changeReader reads as a caller that may make a change, and as the service if the host forbids that read.
type changeReader struct {
	g      *Gateway
	caller Session
}

// Read implements dataReader.
func (r changeReader) Read(ctx context.Context, path, query string, into any) error {
	refusal := r.caller.Read(ctx, path, query, into)
	if !isForbidden(refusal) {
		return refusal
	}

	if err := r.g.readAsService(ctx, path, query, into); !isForbidden(err) {
		return err
	}
	return refusal // it names the right that would help
}

// readAsService is like Session.Read. The path has a caller's values, which must not lead to another object.
func (g *Gateway) readAsService(ctx context.Context, path, query string, into any) error {
	leaves := slices.ContainsFunc(strings.Split(path, "/"), func(part string) bool { return part == "." || part == ".." })
	if leaves {
		return &Refusal{Status: http.StatusForbidden, Text: "Permission check failed"}
	}

	data, err := g.cfg.ReadAsService(ctx, path, query)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(data, into); err != nil {
		return fmt.Errorf("can't parse the host's answer to GET %s: %w", path, err)
	}
	return nil
}

// AuditedSettings implements call.Host. It asks for the caller's rights instead of trying the read, because the host
// hides some settings without an error.
func (h hostView) AuditedSettings(path string) (map[string]string, error) {
	ctx := h.r.Context()
	if err := h.g.cfg.Callers.meets(ctx, h.r, needAny("/", "Sys.Audit")); !isForbidden(err) {
		return h.Settings(path)
	}

	var values map[string]any
	at, query, _ := strings.Cut(path, "?")
	switch err := h.g.readAsService(ctx, at, query, &values); {
	case isForbidden(err):
		return h.Settings(path)
	case err != nil:
		return nil, err
	}
	return settingsIn(values), nil
}
