package instances

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/durable"
)

// Only the service can write to an embedded ledger, and a revocation must also work while the service is stopped. So a command notes
// each revocation beside the file that it has changed, one event to a line, and the service records the notes. The service can't
// infer them from the entries that vanish, because a damaged or outdated file would then revoke callers for good.

// notesSuffix follows the name of the tokens file or the clients file. The notes stay, because the service may not write there.
const notesSuffix = ".revoked"

// note leaves revocations for the service of an embedded ledger. A failure is only a warning, because they are in force already.
func note(c *config.Config, file string, all []op.CallerRevoked, now time.Time) (warnings []string) {
	if err := addNotes(c, file+notesSuffix, stamped(c, all, now)); err != nil {
		return []string{fmt.Sprintf("the revocation is in force, but restoring an older backup of writ would undo it: %v. "+
			"Make a new backup", err)}
	}
	return nil
}

func addNotes(c *config.Config, path string, all []op.CallerRevoked) error {
	unlock, err := durable.LockFolder(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer unlock()

	notes, err := readNotes(path)
	if err != nil {
		return err
	}

	var text []byte
	for _, e := range append(notes, all...) {
		line, err := op.Marshal(e)
		if err != nil {
			return err
		}
		text = append(append(text, line...), '\n')
	}
	return files.ReplaceForOwnerOf(c.Store.HighWater, path, text)
}

// readNotes skips a damaged line, which must not hide later revocations.
func readNotes(path string) (all []op.CallerRevoked, _ error) {
	text, err := os.ReadFile(path) //nolint:gosec // the configuration names the file
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}

	for line := range bytes.Lines(text) {
		var e op.CallerRevoked
		if op.Unmarshal(line, &e) == nil {
			all = append(all, e)
		}
	}
	return all, nil
}

// Noted returns the revocations that this machine's commands have noted, in their order. With an error, it returns those that it
// could read.
func Noted(c *config.Config) (all []op.CallerRevoked, err error) {
	for _, file := range []string{c.TokensFile, c.Serve.ProxmoxClientsFile} {
		if file != "" {
			notes, unread := readNotes(file + notesSuffix)
			all, err = append(all, notes...), errors.Join(err, unread)
		}
	}
	return all, err
}

// NotedTags returns the tags of the noted revocations that it can read.
func NotedTags(c *config.Config) (tags []string) {
	noted, _ := Noted(c) // the service reports the error when it records them
	for _, e := range noted {
		tags = append(tags, e.Tag())
	}
	return tags
}

// RecordNoted appends the noted revocations that the ledger lacks. Calls must not be concurrent.
func RecordNoted(ctx context.Context, store eventstore.Store, noted []op.CallerRevoked) error {
	known, err := Revocations{}.Read(ctx, store)
	if err != nil {
		return err
	}

	missing := slices.DeleteFunc(slices.Clone(noted), known.has)
	if len(missing) == 0 {
		return nil
	}
	if err := journal.ConfirmOpen(ctx, store); err != nil {
		return err
	}
	return appendAll(ctx, store, missing)
}

// has reports whether a revocation is on record.
func (r Revocations) has(e op.CallerRevoked) bool {
	caller := entry{e.Name, e.Credential, stamp(e.Created)}
	if e.NewSecret == (op.Digest{}) {
		return r.entries[caller]
	}
	return r.replaced[secret{caller, e.OldSecret}]
}
