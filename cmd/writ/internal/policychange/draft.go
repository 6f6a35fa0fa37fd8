package policychange

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/yamledit"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/internal/textfile"
)

// A draft is a policy file that differs from the policy in force. Its author may not want it loaded yet.

// AgreeToDraft makes sure that the user wants the file's other edits in force too. A command calls it after it has shown the
// effect, and before it changes anything, if it will make the service load the file. --yes doesn't count as agreement, so asks is
// false with that flag.
func (c *Change) AgreeToDraft(ctx context.Context, con *console.Console, asks bool) error {
	if !c.isDraft {
		return nil
	}
	if asks && con.CanAsk() {
		agreed, err := con.Confirm(ctx, "Put the file's other edits in force too?")
		c.isDraft = !agreed
		if agreed || err != nil {
			return err
		}
	}
	return fmt.Errorf("nothing was changed, because %w", c.errDraft())
}

func (c *Change) errDraft() error {
	if c.unknown != nil {
		return fmt.Errorf("%s may have edits that are not in force. To load it as it is, add --%s yes. "+
			"The policy in force can't be read: %w", c.Path, loadDraftFlag, c.unknown)
	}
	return fmt.Errorf("%s has edits that are not in force. To load them too, add --%s yes. "+
		"To move them to another file, add --%[2]s no", c.Path, loadDraftFlag)
}

// replaceFile bases the change on doc instead of the policy file. It also applies the key retirements that aren't in force yet.
func (c *Change) replaceFile(path string, doc gate.PolicyDocument) error {
	text, err := TextOf(path, doc)
	if err == nil {
		text, err = withRetirements(path, text)
	}
	c.Draft, c.replaces = yamledit.New(path, text), true
	if c.onDisk != nil {
		c.aside = path + ".draft"
		for n := 2; files.Stat(c.aside) != nil; n++ {
			c.aside = fmt.Sprintf("%s.draft-%d", path, n)
		}
	}
	return err
}

// moveAside puts the policy in force in the draft's place, so that the draft isn't kept as a version for auditors. It copies the
// draft first, so the policy file is never missing.
func (c *Change) moveAside() error {
	switch {
	case !c.replaces:
		return nil
	case c.onDisk == nil:
		return files.WriteNew(c.Path, []byte(c.Before), 0o644) // the service's user must read it, and it only has public keys
	}
	file, err := filepath.EvalSymlinks(c.Path) // a link to the file stays a link
	if err == nil {
		err = files.WriteNew(c.aside, c.onDisk, 0o600)
	}
	if err != nil {
		return err
	}
	return files.Replace(file, []byte(c.Before))
}

// keysLeftInDraft names the keys that the change retires, and that loading the draft would bring back.
func (c *Change) keysLeftInDraft(after gate.PolicyDocument, now time.Time) (names []string) {
	text, err := textfile.DecodePlain(c.onDisk)
	if err != nil {
		text = c.onDisk
	}
	draft, broken := config.ParsePolicy(c.Path, text)
	people := c.inForce.Document().People
	for _, person := range slices.Sorted(maps.Keys(people)) {
		for _, k := range people[person].Keys {
			held := !k.HasEnded(now) && strings.Contains(string(text), strings.Fields(k.Key)[1]) // the policy has compiled
			if there, listed := draft.Document.People[person].Key(k.Fingerprint()); broken == nil && listed {
				held = !there.HasEnded(now)
			}
			if held && !hasKey(after, person, k.Fingerprint(), now) {
				names = append(names, fmt.Sprintf("%s's key (%s)", person, gate.ShortFingerprint(k.Fingerprint())))
			}
		}
	}
	return names
}

func hasKey(doc gate.PolicyDocument, person, fingerprint string, now time.Time) bool {
	k, listed := doc.People[person].Key(fingerprint)
	return listed && !k.HasEnded(now)
}

// A file that a command wrote while the service was down is no draft: a user has agreed to it. Otherwise a second command would
// move it aside, and bring back the key that the first has retired. A note says which file was agreed to, under which policy.

func agreedPath(policy string) string { return filepath.Join(config.PolicyVersions(policy), ".agreed") }

func agreedText(serial uint64, doc gate.PolicyDocument) string {
	digest, _ := doc.Digest() // a parsed policy can be encoded
	return fmt.Sprintln(serial, digest)
}

// WasAgreed reports whether a command wrote the file while the policy with a serial was in force.
func WasAgreed(file *config.PolicyFile, serial uint64) bool {
	note, _ := files.Read(agreedPath(file.Path), 1024) // without a note, the file is a draft
	return slices.Contains(slices.Collect(strings.Lines(string(note))), agreedText(serial, file.Document))
}

// noteAgreed runs before the file is written. The note also names the file that is there, in case of a crash in between.
func (c *Change) noteAgreed() error {
	if c.inForce == nil || c.isDraft {
		return nil
	}
	if err := files.MakeFolder(config.PolicyVersions(c.Path)); err != nil {
		return err
	}

	// The service's user reads the note at its start. If the note is unreadable, the service may refuse to load the policy file, and
	// writ status says so.
	if folder := files.Stat(config.PolicyVersions(c.Path)); folder != nil {
		_ = os.Chmod(config.PolicyVersions(c.Path), folder.Mode()|0o011)
	}

	base, _ := config.ParsePolicy(c.Path, []byte(c.Before)) // Against has parsed it
	serial := c.inForce.Serial()
	note := agreedText(serial, base.Document) + agreedText(serial, c.Document())
	return files.ReplaceWithMode(agreedPath(c.Path), []byte(note), 0o644) // it only has digests
}
