package pebblestore

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/writ-pve/writ/adapters/pebblestore/failstop"
	"github.com/writ-pve/writ/domain/eventstore"
)

// Files besides pebble's.
const (
	markerFile = "writ-ledger" // written last by Create, and only changed by RaiseFormat
	ownerFile  = "writ-owner"  // only for error messages: the lock is pebble's
	endFile    = "writ-end"    // a position that the ledger has reached
	damageFile = "writ-damage" // the damage found while the ledger was open

	unfinishedFile = "writ-unfinished" // exists until a copy into the folder is complete
)

// A marker is the content of markerFile. Programs of a format below oldestWriter refuse the folder.
type marker struct {
	format, oldestWriter int
	ledger               eventstore.LedgerID
}

func currentMarker(ledger eventstore.LedgerID) marker {
	return marker{format: eventstore.Format, oldestWriter: eventstore.Format, ledger: ledger}
}

func (m marker) encode() []byte {
	return fmt.Appendf(nil, "writ ledger\nformat %d\noldest-writer %d\nledger %s\n", m.format, m.oldestWriter, m.ledger)
}

func decodeMarker(b []byte) (marker, error) {
	var m marker
	for i, line := range strings.Split(strings.TrimSuffix(string(b), "\n"), "\n") {
		name, value, _ := strings.Cut(line, " ")
		var err error
		switch {
		case i == 0 && line != "writ ledger":
			return m, fmt.Errorf("begins with %.40q, want %q", line, "writ ledger")
		case name == "format":
			m.format, err = strconv.Atoi(value)
		case name == "oldest-writer":
			m.oldestWriter, err = strconv.Atoi(value)
		case name == "ledger":
			m.ledger = eventstore.LedgerID(value)
		}
		if err != nil {
			return m, fmt.Errorf("%s is %.40q, want a number", name, value)
		}
	}
	if m.format < 1 || m.oldestWriter < 1 || m.oldestWriter > m.format {
		return m, fmt.Errorf("format %d, oldest writer %d: want 1 to the format", m.format, m.oldestWriter)
	}
	return m, checkLedgerID(m.ledger)
}

func checkLedgerID(id eventstore.LedgerID) error {
	if len(id) != 16 || strings.Trim(string(id), "0123456789abcdef") != "" {
		return fmt.Errorf("ledger id %.40q: want 16 lower-case hex digits", id)
	}
	return nil
}

// readMarker returns an error unless the folder is a ledger that this program may write to.
func readMarker(disk vfs.FS, dir string) (marker, error) {
	names, err := disk.List(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return marker{}, fmt.Errorf("open ledger %s: the folder does not exist: check the path, or make a new ledger with writ init", dir)
	case err != nil:
		return marker{}, fmt.Errorf("open ledger %s: %w", dir, err)
	case len(names) == 0:
		return marker{}, fmt.Errorf(
			"open ledger %s: the folder is empty: check that its disk is mounted, or make a new ledger with writ init",
			dir,
		)
	}

	b, err := readFile(disk, disk.PathJoin(dir, markerFile))
	if errors.Is(err, fs.ErrNotExist) {
		return marker{}, fmt.Errorf(
			"open ledger %s: the folder holds no file %s, so it is not a ledger, "+
				"or creating it or backing up to it was interrupted: use another folder",
			dir, markerFile)
	}
	if err != nil {
		return marker{}, fmt.Errorf("open ledger %s: %w", dir, err)
	}

	m, err := decodeMarker(b)
	if err != nil {
		return marker{}, &eventstore.CorruptError{
			Why: fmt.Sprintf("%s: %s: restore the folder from a backup", disk.PathJoin(dir, markerFile), err),
		}
	}
	if m.oldestWriter > eventstore.Format {
		return marker{}, fmt.Errorf("open ledger %s: %w", dir, &eventstore.NewerFormatError{Format: m.oldestWriter})
	}
	return m, nil
}

// FormatOf returns the format of the ledger in a folder, even while another process has it open.
func FormatOf(dir string) (int, error) {
	m, err := readMarker(diskFor(dir), dir)
	return m.format, err
}

func (s *store) RaiseFormat() error {
	m, err := readMarker(s.disk, s.dir)
	if err != nil {
		return err
	}
	if m.oldestWriter == eventstore.Format {
		return failstop.SyncDir(s.disk, s.dir) // an earlier call may have failed between its rename and its sync
	}
	return writeFile(s.disk, s.dir, markerFile, currentMarker(s.ledger).encode())
}

// checkEmpty accepts an empty or missing folder.
func checkEmpty(disk vfs.FS, dir string) error {
	names, err := disk.List(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if len(names) > 0 {
		return fmt.Errorf("the folder is not empty, it holds %s: name one that is empty or does not exist", names[0])
	}
	return nil
}

// describeOwner returns the content of ownerFile.
func describeOwner(disk vfs.FS, dir string) string {
	b, err := readFile(disk, disk.PathJoin(dir, ownerFile))
	if err != nil || len(bytes.TrimSpace(b)) == 0 {
		return "another process"
	}
	return string(bytes.TrimSpace(b))
}

func ownerText(now time.Time) []byte {
	host, err := os.Hostname()
	if err != nil {
		host = "unknown host"
	}
	return fmt.Appendf(nil, "process %d on %s, since %s\n", os.Getpid(), host, now.UTC().Format(time.RFC3339))
}

// readEnd returns the content of endFile; 0 if there is none.
func readEnd(disk vfs.FS, dir string) (uint64, error) {
	b, err := readFile(disk, disk.PathJoin(dir, endFile))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	end, err := strconv.ParseUint(strings.TrimSpace(string(b)), 10, 64)
	if err != nil {
		return 0, &eventstore.CorruptError{Why: fmt.Sprintf("%s holds %.40q, want a position", disk.PathJoin(dir, endFile), b)}
	}
	return end, nil
}

func readFile(disk vfs.FS, name string) ([]byte, error) {
	f, err := disk.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, 4096))
}

// writeFile replaces a small file atomically.
func writeFile(disk vfs.FS, dir, name string, content []byte) error {
	next := disk.PathJoin(dir, name+".next")
	f, err := disk.Create(next, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	if _, err = f.Write(content); err == nil {
		err = f.Sync()
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := disk.Rename(next, disk.PathJoin(dir, name)); err != nil {
		return err
	}
	return failstop.SyncDir(disk, dir)
}
