package audit_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/projections/audit"
)

// firstExportError stops reading an export at its first error.
func firstExportError(ctx context.Context, r io.Reader) error {
	x, err := audit.OpenExport(r, 0)
	if err != nil {
		return err
	}
	for _, err := range x.Events(ctx, eventstore.Filter{}) {
		if err != nil {
			return err
		}
	}
	return nil
}

func TestExportEventsStopAtFirstError(t *testing.T) {
	events := wholeEvents(t)
	whole := export(t, events)
	body := whole[:bytes.LastIndex(whole, []byte(`{"manifest"`))]
	endingWith := func(r io.Reader) io.Reader { return io.MultiReader(bytes.NewReader(body), r) }

	for want, r := range map[string]io.Reader{
		"starts after position":   bytes.NewReader(behind(t, events, events[3].Position)),
		"a line longer than":      endingWith(strings.NewReader(strings.Repeat("x", 3<<20) + "\n")),
		"is not a UUID":           endingWith(strings.NewReader("{}\n")),
		"the connection broke":    endingWith(iotest.ErrReader(io.ErrUnexpectedEOF)),
		"read an export: timeout": endingWith(iotest.ErrReader(iotest.ErrTimeout)),
	} {
		if err := firstExportError(t.Context(), r); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want %q", err, want)
		}
	}
}

func TestExportEventsCanceled(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	if err := firstExportError(ctx, bytes.NewReader(export(t, wholeEvents(t)))); !errors.Is(err, context.Canceled) {
		t.Errorf("got error %v, want that of the context", err)
	}
}
