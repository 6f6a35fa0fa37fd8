package policychange

import (
	"encoding/json"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/yamledit"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/internal/durable"
)

// A retirement that the service hasn't loaded yet is only in the file. If that file is later moved aside as a draft, the key would be
// valid again. So a note lists such keys, and the file that takes the draft's place revokes them too.

// A Retirement is the end of one key.
type Retirement struct {
	At   time.Time `json:"at"`
	Left bool      `json:"left,omitzero"` // its person was removed
}

func retiredPath(policy string) string {
	return filepath.Join(config.PolicyVersions(policy), ".retired")
}

// readRetired returns the noted retirements by their keys' fingerprints.
func readRetired(policy string) map[string]Retirement {
	all := make(map[string]Retirement)
	if note, err := files.Read(retiredPath(policy), files.MaxYAMLBytes); err == nil {
		_ = json.Unmarshal(note, &all) // a damaged note must not keep people from retiring a key
	}
	return all
}

// noteRetired runs before the file is written, so a crash loses no retirement.
func (c *Change) noteRetired(now time.Time) error {
	if !c.opts.Retires {
		return nil
	}
	base, _ := config.ParsePolicy(c.Path, []byte(c.Before)) // Against has parsed it
	all, after := readRetired(c.Path), c.Document()
	for name, person := range base.Document.People {
		left := !after.HasPerson(name, now)
		for _, k := range person.Keys {
			if left || (!k.HasEnded(now) && !hasKey(after, name, k.Fingerprint(), now)) {
				all[k.Fingerprint()] = Retirement{At: now, Left: left}
			}
		}
	}
	note, err := json.Marshal(all)
	if err == nil {
		err = files.MakeFolder(config.PolicyVersions(c.Path))
	}
	if err != nil {
		return err
	}
	return files.Replace(retiredPath(c.Path), note)
}

// forgetRetired runs when the service has loaded the file.
func forgetRetired(policy string) {
	_ = durable.Remove(retiredPath(policy)) // a retirement that is in force changes nothing
}

// withRetirements returns the text of the policy in force, with the noted keys revoked. It leaves out a key that people have made
// valid again in the draft.
func withRetirements(path, text string) (string, error) {
	draft, broken := config.ReadPolicy(path)
	file, err := config.ParsePolicy(path, []byte(text))
	if err != nil {
		return "", err
	}
	all, d := readRetired(path), yamledit.New(path, text)
	for _, name := range slices.Sorted(maps.Keys(file.Document.People)) {
		for i, k := range file.Document.People[name].Keys {
			r, noted := all[k.Fingerprint()]
			isInForce := k.HasEnded(r.At) && (!r.Left || !file.Document.HasPerson(name, r.At))
			if !noted || isInForce || (broken == nil && hasKey(draft.Document, name, k.Fingerprint(), r.At)) {
				continue
			}
			r.Apply(d, name, i, k)
		}
	}
	return d.Text, d.Err
}

// Apply revokes k, which is the person's key at index i, in the draft. A key that is already revoked keeps its date.
func (r Retirement) Apply(d *yamledit.Draft, name string, i int, k gate.Key) {
	set := func(field, value string) { d.Set(strconv.Quote(value), "people", name, "keys", i, field) }

	if !k.IsRevoked(r.At) {
		k.RevokedAt = r.At.UTC().Format(time.RFC3339)
		set("revoked_at", k.RevokedAt)
	}
	if r.Left { // so that every instance knows that the person has left: see gate.PolicyDocument.HasPerson
		k.NotAfter = k.RevokedAt
		set("not_after", k.NotAfter)
	}
	if k.NotBefore != k.LastSecond() { // so that the key stays revoked if the clock goes back: see gate.Key.IsAlwaysRevoked
		set("not_before", k.LastSecond())
	}
}
