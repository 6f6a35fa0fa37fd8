package restore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/internal/trace"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// A LostPolicy is a policy that the copy lacks, and that was attached to its trace.
type LostPolicy struct {
	gate.Loaded

	Known gate.History // the copy's own policies; never empty

	retired []gate.RetiredKey // including those that an earlier restore has lost
}

// RetiredKeys returns the keys whose retirement has a trace among the credentials.
func RetiredKeys(credentials []string) (all []gate.RetiredKey) {
	for _, credential := range credentials {
		if t, _ := trace.Parse(credential); t.Lasting && t.Key != "" {
			all = append(all, gate.RetiredKey{Tag: t.Key, PersonLeft: t.PersonLeft})
		}
	}
	return all
}

// addPolicy notes the trace of a lost policy. After a crash or a rollback, the host can have several.
func (c *Comparison) addPolicy(ctx context.Context, ledger journal.Ledger, entries host.Entries, t trace.Trace) error {
	loaded, found, err := t.AttachedPolicy(ctx, ledger, entries)
	c.PolicyUnknown = c.PolicyUnknown || !found
	if !found || (c.Policy != nil && c.Policy.At.After(loaded.At)) {
		return err
	}
	onHost, err := entries.Entries(ctx)
	if err != nil {
		return err
	}

	known, err := ReadPolicies(ctx, ledger)
	if err != nil {
		return err
	}
	c.Policy = &LostPolicy{Loaded: loaded, Known: known, retired: RetiredKeys(onHost)}
	return nil
}

// IsUndoneBy reports whether a start with a policy file would undo a veto of the lost policy. The file needn't be old: people may
// have restored only the ledger.
func (p *LostPolicy) IsUndoneBy(file gate.PolicyDocument, now time.Time) bool {
	return p.Known.CheckLoad(file, gate.Occasion{Now: now, Lost: &p.Loaded, Retired: p.retired}) != nil
}

// RetiredLater returns the keys that the lost policy must not bring back. People have retired them in the copy after that policy,
// or in the file.
func (p *LostPolicy) RetiredLater(file gate.PolicyDocument, now time.Time) (all []gate.RetiredKey) {
	versions := slices.Clone(p.Known)
	if p.Known.CheckFile(file, now) == nil {
		versions = append(versions, gate.Loaded{At: now, Policy: file})
	}
	for i, l := range versions[1:] {
		if l.At.After(p.At) && len(l.Policy.People) > 0 { // a broken file retires no one
			all = append(all, l.RetiredSince(versions[i])...)
		}
	}
	return all
}

// ReadPolicies returns all policies on record. It fails if one is damaged, because a restore must know every key that was retired.
func ReadPolicies(ctx context.Context, ledger eventstore.Reader) (all gate.History, _ error) {
	for e, err := range ledger.ReadStream(ctx, gate.PolicyStream, 0) {
		var loaded gate.Loaded
		if err == nil {
			err = op.Unmarshal(e.Data, &loaded)
		}
		if err != nil {
			return nil, fmt.Errorf("read the ledger's policies: %w", err)
		}
		all = append(all, loaded)
	}
	return all, nil
}
