package pastapi

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/projections/audit"
)

// AddChanges checks the hash chain of the gateway's changes, which write copies as lines. It stores those up to a time, or all for the
// zero time, in one file for each day, as the service does. It reports whether there were any lines.
func (l *Ledger) AddChanges(ctx context.Context, write func(context.Context, io.Writer) error, until time.Time) (found bool, err error) {
	var (
		day  string
		file *os.File
		out  = bufio.NewWriter(nil)
	)
	err = audit.ReadChanges(ctx, write, func(e change.Entry, line []byte) (err error) {
		found = true
		l.gateways.Include(e.Instance)
		if !until.IsZero() && e.At.After(until) {
			return nil
		}

		if next := e.At.UTC().Format(time.DateOnly); next > day {
			if err := out.Flush(); err != nil {
				return err
			}
			file.Close()
			if file, err = os.Create(filepath.Join(l.dir, next+".jsonl")); err != nil { //nolint:gosec // the name is a date
				return err
			}
			day = next
			out.Reset(file)
		}

		_, err = fmt.Fprintf(out, "%s\n", line)
		return err
	})
	defer file.Close()

	if errors.Is(err, audit.ErrChangesAltered) {
		return found, fmt.Errorf("%w: %w. To list all findings, run writ audit verify", ErrUnsound, err)
	}
	return found, errors.Join(err, out.Flush())
}
