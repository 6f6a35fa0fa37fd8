package service

import (
	"context"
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

// AdaptLogger returns a logger that writes to a program's own. Like that of [NewLogger], it shortens nonces.
func AdaptLogger(own *slog.Logger) *slog.Logger { return slog.New(shorteningHandler{own.Handler()}) }

type shorteningHandler struct{ slog.Handler }

func (h shorteningHandler) Handle(ctx context.Context, r slog.Record) error {
	short := slog.NewRecord(r.Time, r.Level, shortenNonces(nil, slog.String("", r.Message)).Value.String(), r.PC)
	for a := range r.Attrs {
		short.AddAttrs(shortenNonces(nil, a))
	}
	return h.Handler.Handle(ctx, short)
}

func (h shorteningHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	for i, a := range attrs {
		attrs[i] = shortenNonces(nil, a)
	}
	return shorteningHandler{h.Handler.WithAttrs(attrs)}
}

func (h shorteningHandler) WithGroup(name string) slog.Handler {
	return shorteningHandler{h.Handler.WithGroup(name)}
}

// opStream matches names of operations' streams, which contain the nonce. Compiling it at the start of every
// command would be slow.
var opStream = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(` + op.StreamPrefix + `|` + op.LateNoPrefix + `)[0-9a-f]{32,128}`)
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
	if strings.Contains(text, op.StreamPrefix) || strings.Contains(text, op.LateNoPrefix) {
		a.Value = slog.StringValue(opStream().ReplaceAllStringFunc(text, func(name string) string {
			kind, nonce, _ := strings.Cut(name, "-")
			return kind + "-" + op.Nonce(nonce).Short()
		}))
	}
	return a
}
