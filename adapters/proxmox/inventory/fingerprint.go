package inventory

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
)

// ignoredOptions are the options that backups, snapshots and migrations change, and the marks of the recycle bin. The host
// returns neither snapshots nor its special sections with a configuration.
var ignoredOptions = []string{"digest", "lock", "parent", "snapstate", "protection", "onboot", "description"}

// withFingerprints fills in the configuration's fingerprint, and the earlier ones that the same guest may have on record.
func (c *GuestConfig) withFingerprints(seen op.ConfigSeen, notes GuestNotes) op.ConfigSeen {
	seen.Fingerprint = c.fingerprint(notes)
	if c.Seen.UID != "" {
		seen.FingerprintBeforeUID = c.BeforeUID().fingerprint(notes)
	}
	seen.FingerprintsWithoutEnv = c.fingerprintsWithoutEnv(notes)
	return seen
}

// fingerprintsWithoutEnv returns the fingerprints that a reader who couldn't see the environment variables may have recorded.
func (c *GuestConfig) fingerprintsWithoutEnv(notes GuestNotes) []string {
	if !c.showsEnv {
		return nil
	}

	hidden := *c
	hidden.Raw, hidden.showsEnv = maps.Clone(c.Raw), false
	delete(hidden.Raw, "env")

	all := []string{hidden.fingerprint(notes)}
	if c.Seen.UID != "" {
		all = append(all, hidden.BeforeUID().fingerprint(notes))
	}
	return all
}

// fingerprint returns op.ConfigSeen.Fingerprint. Ledgers hold fingerprints, so a change here strands the guests that wait.
func (c *GuestConfig) fingerprint(notes GuestNotes) string {
	sum := sha256.New()
	// A virtual machine loses white space at the end of its notes.
	_, _ = fmt.Fprintf(sum, "%q\n", strings.TrimRightFunc(notes.Rest, unicode.IsSpace))
	for _, key := range slices.Sorted(maps.Keys(c.Raw)) {
		if slices.Contains(ignoredOptions, key) {
			continue
		}
		// The host sends the same value as a number or as a string.
		value, err := api.Scalar(c.Raw[key])
		if err != nil {
			list := c.Raw[key].Clone()
			_ = list.Canonicalize() // if that fails, the bytes count as they came
			value = string(list)
		} else if volumeKey[c.Seen.Type].MatchString(key) {
			value = c.plainDrive(key)
		}
		_, _ = fmt.Fprintf(sum, "%q %q\n", key, value)
	}

	// Without this line, "no variables" would equal "hidden variables", and new ones wouldn't count as a change.
	if c.showsEnv && c.Raw["env"] == nil {
		_, _ = fmt.Fprintln(sum, "no env")
	}
	return hex.EncodeToString(sum.Sum(nil))
}

// plainDrive returns a drive in one spelling. A migration parses each drive and prints it again, and corrects the sizes that
// ExpectedSizes leaves out (pve-guest-common AbstractConfig.pm#update_volume_ids, qemu-server QemuMigrate.pm).
func (c *GuestConfig) plainDrive(key string) string {
	var parts []string
	for part := range strings.SplitSeq(c.Option(key), ",") {
		name, value, named := strings.Cut(part, "=")
		isVolume := !named || name == "file" || name == "volume"
		isUnreliableSize := name == "size" && !c.statesSize(key)
		if isVolume || isUnreliableSize {
			continue
		}
		if size, ok := ParseSize(value); ok && name == "size" {
			value = strconv.FormatInt(size, 10)
		}
		parts = append(parts, name+"="+plainBoolean(value))
	}
	slices.Sort(parts)
	return DriveVolume(c.Option(key)) + "," + strings.Join(parts, ",")
}

// plainBoolean returns 1 or 0 for the host's other spellings of them, and any other text as it is (pve-common
// JSONSchema.pm#parse_boolean).
func plainBoolean(text string) string {
	switch strings.ToLower(text) {
	case "on", "yes", "true":
		return "1"
	case "off", "no", "false":
		return "0"
	}
	return text
}
