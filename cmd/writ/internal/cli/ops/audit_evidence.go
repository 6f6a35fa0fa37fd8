package ops

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/seal"
	"github.com/writ-pve/writ/projections/audit"
)

// evidenceFlags name what the auditor has kept apart from the ledger.
type evidenceFlags struct{ seals, known, changes []string }

func (f *evidenceFlags) register(cmd *cobra.Command) {
	fl := cmd.Flags()
	fl.StringArrayVar(&f.seals, "seals", nil,
		"text with seals that were kept elsewhere, such as a mailbox or a collector's export; can be repeated")
	fl.StringArrayVar(&f.known, "known-policy", nil,
		"policy file that you know, or a folder of them; can be repeated. Any other policy on record is a finding")
	fl.StringArrayVar(&f.changes, "changes", nil,
		"changes that passed the gateway of another instance: its export's FILE-changes, or its folder; can be repeated")
}

func (f *evidenceFlags) read(a *app, o *audit.Options) error {
	for _, path := range f.known {
		digests, err := readKnownPolicies(path)
		if err != nil {
			return fmt.Errorf("policy: %w", err)
		}
		o.Known = append(o.Known, digests...)
	}
	for _, path := range f.seals {
		seals, unreadable, err := a.readSeals(path)
		if err != nil {
			return fmt.Errorf("--seals: %w", err)
		}
		o.Seals = append(o.Seals, seals...)
		o.UnreadableSeals += unreadable
	}
	return nil
}

// readKnownPolicies returns the digest of a policy file, or those of the policy files in a folder.
func readKnownPolicies(path string) (digests []op.Digest, err error) {
	paths := []string{path}
	if info := files.Stat(path); info != nil && info.IsDir() {
		if paths, err = policiesIn(path); err != nil {
			return nil, err
		}
	}
	for _, file := range paths {
		policy, err := config.ReadPolicy(file)
		if err != nil {
			return nil, err
		}
		digest, err := audit.PolicyDigest(policy.Document)
		if err != nil {
			return nil, err
		}
		digests = append(digests, digest)
	}
	return digests, nil
}

// policiesIn fails for a folder without policies, which would turn the check off.
func policiesIn(folder string) (paths []string, err error) {
	entries, err := os.ReadDir(folder)
	if err != nil {
		return nil, files.Error("read", folder, err)
	}
	for _, entry := range entries {
		extension := strings.ToLower(filepath.Ext(entry.Name()))
		hidden := strings.HasPrefix(entry.Name(), ".") // macOS adds ._NAME to copies
		if !hidden && (extension == ".yaml" || extension == ".yml") {
			paths = append(paths, filepath.Join(folder, entry.Name()))
		}
	}
	if len(paths) == 0 {
		return nil, fmt.Errorf("the folder %s has no file whose name ends in .yaml or .yml", folder)
	}
	return paths, nil
}

func (a *app) readSeals(path string) (seals []seal.Seal, damaged int, err error) {
	file, err := os.Open(path) //nolint:gosec // the auditor names the file
	if err != nil {
		return nil, 0, files.Error("read", path, err)
	}
	defer file.Close()

	warn := func() {
		console.PrintWarnings(a.Err, []string{path + " has a megabyte of zeros, so it may be damaged or a disk image. Still reading it"})
	}
	seals, damaged, err = seal.Find(io.TeeReader(file, &zeroWatcher{warn: warn}))
	if err != nil {
		return nil, 0, files.Error("read", path, err)
	}
	if damaged > 0 {
		ignored := console.Count(damaged, "seal", "seals")
		console.PrintWarnings(a.Err, []string{fmt.Sprintf("%s: ignored %s, cut off, garbled or of a newer version", path, ignored)})
	}
	if len(seals) == 0 {
		return nil, 0, fmt.Errorf("%s has no line such as writ-seal v1 LEDGER EVENTS HASH. "+
			"Unpack it if it is compressed, and save mail as mbox or text", path)
	}
	return seals, damaged, nil
}

// A zeroWatcher warns once, after a megabyte of zeros in a row. Reading must go on: a crash can leave such a hole in a log, and the
// seals behind it are the newest.
type zeroWatcher struct {
	warn  func()
	zeros int
}

// Write implements io.Writer.
func (z *zeroWatcher) Write(data []byte) (int, error) {
	const suspicious = 1 << 20
	if z.zeros == suspicious {
		return len(data), nil
	}

	for _, b := range data {
		z.zeros++
		if b != 0 {
			z.zeros = 0
		}
		if z.zeros == suspicious {
			z.warn()
			break
		}
	}
	return len(data), nil
}
