package policychange

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/restore"
)

// RestoreVetoes writes into the policy file what a restore or rollback has undone: a stricter policy, and retired keys. It returns
// warnings for people. The service must be stopped.
func RestoreVetoes(path string, since restore.Comparison, now time.Time) (warnings []string, _ error) {
	file := config.PolicyOrNil(path)
	if lost := since.Policy; lost != nil && (file == nil || lost.IsUndoneBy(file.Document(), now)) {
		var revoked []string
		c, err := reinstate(path, lost)
		if err == nil {
			revoked = c.retire(slices.Concat(since.Retired, lost.RetiredLater(file.Document(), now)), now)
			err = c.Write()
		}
		if err != nil {
			return nil, fmt.Errorf("write the newer policy to %s: %w. Make its folder writable, and run this command again", path, err)
		}

		changes := gate.Diff(cmp.Or(file, c.inForce).Document(), c.Document())
		warnings = []string{path + " now has the newer policy:\n  " + strings.Join(changes, "\n  ")}
		if len(revoked) > 0 {
			warnings = append(warnings, "that policy lists keys that people have retired, so they stay revoked: "+strings.Join(revoked, ", "))
		}
		if c.aside != "" {
			warnings = append(warnings, "the previous policy file and its comments have moved to "+c.aside)
		}
		return warnings, nil
	}

	if len(since.Retired) == 0 && since.Policy == nil {
		return nil, nil
	}

	c, err := Against(path, nil, Options{Retires: true})
	if err != nil {
		return nil, err
	}
	names := c.retire(since.Retired, now)
	if err := c.Write(); err != nil {
		return nil, fmt.Errorf("%w. Remove these retired keys from %s yourself, and run this command again: %s",
			err, path, strings.Join(names, ", "))
	}

	// The next start doesn't know the lost policy, and must still come to the same decision.
	if lost := since.Policy; lost != nil {
		newest := lost.Known[len(lost.Known)-1]
		if c.inForce, err = gate.Compile(newest.Policy, newest.Serial); err == nil {
			err = c.noteAgreed()
		}
	}
	return nil, err
}

// reinstate begins a change that replaces the file with a lost policy.
func reinstate(path string, lost *restore.LostPolicy) (_ *Change, err error) {
	c, newest := &Change{opts: Options{Retires: true}}, lost.Known[len(lost.Known)-1]
	if c.inForce, err = gate.Compile(newest.Policy, newest.Serial); err != nil {
		return nil, err
	}
	if c.onDisk, err = files.Read(path, files.MaxYAMLBytes); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	// Unlike a draft, this file was in force, so auditors need it.
	if config.PolicyOrNil(path).Document().SameAs(newest.Policy) {
		if err := config.KeepPolicy(path); err != nil {
			return nil, err
		}
	}
	merged, _ := lost.Merged() // Comparison.Warnings reports the dropped changes
	return c, c.replaceFile(path, merged)
}

// retire revokes keys, and names those that were still valid.
func (c *Change) retire(keys []gate.RetiredKey, now time.Time) (names []string) {
	doc := c.Document()
	for _, name := range slices.Sorted(maps.Keys(doc.People)) {
		left := doc.HasPerson(name, now) && slices.ContainsFunc(doc.People[name].Keys, func(k gate.Key) bool {
			return slices.Contains(keys, gate.RetiredKey{Tag: k.Tag(), PersonLeft: true})
		})
		for i, k := range doc.People[name].Keys {
			if left || (!k.HasEnded(now) && slices.Contains(keys, gate.RetiredKey{Tag: k.Tag()})) {
				Retirement{At: now, Left: left}.Apply(c.Draft, name, i, k)
				names = append(names, fmt.Sprintf("%s's key (%s)", name, gate.ShortFingerprint(k.Fingerprint())))
			}
		}
	}
	return names
}
