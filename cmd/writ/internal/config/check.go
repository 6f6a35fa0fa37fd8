package config

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/signedop"
)

// A keyError is a problem with a key of the configuration.
type keyError struct {
	key, why, hint string
}

// in adds where the value came from: a variable, or a line of the file.
func (b *keyError) in(y *files.YAMLFile, from map[string]string) error {
	why := b.key + ": " + b.why
	for name, key := range from {
		if b.key == key || strings.HasPrefix(b.key, key+".") || strings.HasPrefix(b.key, key+"[") {
			return &files.YAMLError{Path: name, Why: why, Hint: b.hint}
		}
	}
	return &files.YAMLError{Path: y.Path, Line: y.LineOf(b.key), Why: why, Hint: b.hint}
}

// check returns the first problem.
func (c *Config) check() *keyError {
	if c.Agent == "" {
		return &keyError{"agent", "missing", "name this agent, such as agent: lab; the name is part of every audience"}
	}
	if err := signedop.CheckName(c.Agent); err != nil {
		return &keyError{"agent", err.Error(), ""}
	}
	if err := signedop.CheckName(c.Instance); err != nil {
		return &keyError{"instance", err.Error(), ""}
	}

	if b := c.Store.check(); b != nil {
		return b
	}
	if c.Policy.Path == "" {
		return &keyError{"policy.path", "missing", "the policy file; writ init makes an example"}
	}

	for _, check := range []func() *keyError{
		c.checkListen, c.checkEvents, c.checkGateway, c.checkPage, c.checkCallers, c.Host.Proxmox.check,
		c.checkNotify, c.checkTracing, c.checkRest,
	} {
		if b := check(); b != nil {
			return b
		}
	}
	return nil
}

// within reports whether path is dir or inside it.
func within(path, dir string) bool {
	rel, err := filepath.Rel(dir, path)
	return err == nil && rel != ".." && !strings.HasPrefix(rel, ".."+string(filepath.Separator))
}

func (c *Config) checkListen() *keyError {
	if (c.TLS.CertFile == "") != (c.TLS.KeyFile == "") {
		return &keyError{"tls", "cert_file and key_file go together", "give both, or neither"}
	}
	if err := route.CheckListen(c.Listen, c.AuthenticatesCallers()); err != nil {
		return &keyError{"listen", err.Error(), "such as " + DefaultListen}
	}
	return nil
}

func (c *Config) checkRest() *keyError {
	oneOf := func(key, got string, allowed ...string) *keyError {
		if slices.Contains(allowed, got) {
			return nil
		}
		return &keyError{key, fmt.Sprintf("%q is unknown", got), "one of " + strings.Join(allowed, ", ")}
	}

	for _, limit := range []struct {
		key      string
		got, max int
	}{
		{"queue", c.Limits.Queue, 1_000_000},
		{"parallel", c.Limits.Parallel, 10_000},
		{"open_requests", c.Limits.OpenRequests, 1_000_000},
		{"waiting_requests_per_caller", c.Limits.WaitingRequestsPerCaller, 1_000_000},
		{"requests_per_second", c.Limits.RequestsPerSecond, 100_000},
		{"subscribers", c.Limits.Subscribers, 10_000},
	} {
		if limit.got < 1 || limit.got > limit.max {
			return &keyError{"limits." + limit.key, fmt.Sprintf("%d is not from 1 to %d", limit.got, limit.max), ""}
		}
	}
	if got, all := c.Limits.OpenRequestsPerCaller, c.Limits.OpenRequests; got < 1 || got > all {
		return &keyError{"limits.open_requests_per_caller", fmt.Sprintf("%d is not from 1 to limits.open_requests, %d", got, all), ""}
	}

	if b := oneOf("log.level", c.Log.Level, "debug", "info", "warn", "error"); b != nil {
		return b
	}
	return oneOf("log.format", c.Log.Format, "text", "json")
}
