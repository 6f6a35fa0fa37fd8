package service

import (
	"io"
	"log/slog"
	"regexp"
	"strings"
	"sync"

	"github.com/writ-pve/writ/domain/op"
)

// NewLogger returns a logger for a configured level and format.
func NewLogger(level, format string, w io.Writer) *slog.Logger {
	opts := &slog.HandlerOptions{ReplaceAttr: shortenNonces}
	switch level {
	case "debug":
		opts.Level = slog.LevelDebug
	case "warn":
		opts.Level = slog.LevelWarn
	case "error":
		opts.Level = slog.LevelError
	}
	if format == "json" {
		return slog.New(slog.NewJSONHandler(w, opts))
	}
	return slog.New(slog.NewTextHandler(w, opts))
}

// opStream matches names of operations' streams, which contain the nonce. Compiling it at the start of every
// command would be slow.
var opStream = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(regexp.QuoteMeta(op.StreamPrefix) + `[0-9a-f]{32,128}`)
})

// shortenNonces shortens nonces in stream names, which stores use in their errors.
func shortenNonces(_ []string, a slog.Attr) slog.Attr {
	var text string
	switch v := a.Value.Any().(type) {
	case string:
		text = v
	case error:
		text = v.Error()
	}
	if strings.Contains(text, op.StreamPrefix) {
		a.Value = slog.StringValue(opStream().ReplaceAllStringFunc(text, func(name string) string {
			return op.StreamPrefix + op.Nonce(name[len(op.StreamPrefix):]).Short()
		}))
	}
	return a
}
