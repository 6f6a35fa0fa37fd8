package ops

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/seal"
	"github.com/writ-pve/writ/internal/textfile"
	"github.com/writ-pve/writ/projections/audit"
)

// evidenceFlags name what the auditor has kept apart from the ledger.
type evidenceFlags struct{ seals, known, findings, changes []string }

func (f *evidenceFlags) register(cmd *cobra.Command) {
	fl := cmd.Flags()
	fl.StringArrayVar(&f.seals, "seals", nil,
		"text with seals that were kept elsewhere, such as a mailbox or a collector's export; can be repeated")
	fl.StringArrayVar(&f.known, "known-policy", nil,
		"policy file that you know, or a folder of them; can be repeated. Any other policy on record is a finding")
	fl.StringArrayVar(&f.findings, "known-findings", nil,
		"file with the findings that you have reviewed, each as a line with its id and your note; can be repeated")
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

	o.KnownFindings = make(map[string]string)
	for _, path := range f.findings {
		notes, err := readKnownFindings(path)
		if err != nil {
			return fmt.Errorf("--known-findings: %w", err)
		}
		maps.Copy(o.KnownFindings, notes)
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

// maxKnownFindingsBytes has room for over 100,000 findings. After a wrong clock, each op has two.
const maxKnownFindingsBytes = 16 << 20

func readKnownFindings(path string) (map[string]string, error) {
	data, err := files.Read(path, maxKnownFindingsBytes) // unlike other texts, it may be empty
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w. Check the path, or create an empty file if you have reviewed no finding yet", err)
	}
	if err != nil {
		return nil, err
	}
	text, err := textfile.DecodePlain(data)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}

	notes, err := audit.ParseKnownFindings(string(text))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return notes, nil
}

// warnOfUnmatched warns of the auditor's ids that no finding has.
func (a *app) warnOfUnmatched(r *audit.Report) {
	for _, id := range r.UnmatchedFindings {
		console.PrintWarnings(a.Err, []string{"--known-findings: this record has no finding with the id " + id + ". " +
			"If the id is right, its event was changed or removed, or this is another ledger"})
	}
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
