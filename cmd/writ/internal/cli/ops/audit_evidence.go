package ops

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/seal"
	"github.com/writ-pve/writ/projections/audit"
)

// evidenceFlags name what the auditor has kept apart from the ledger.
type evidenceFlags struct{ seals, known []string }

func (f *evidenceFlags) register(cmd *cobra.Command) {
	fl := cmd.Flags()
	fl.StringArrayVar(&f.seals, "seals", nil, "text with seals that were kept elsewhere, such as a mailbox or a collector's export; can be repeated")
	fl.StringArrayVar(&f.known, "known-policy", nil, "policy file that you know; repeat it for each: a policy on record that is none of them is a finding")
}

func (f *evidenceFlags) read(a *app, o *audit.Options) error {
	for _, path := range f.known {
		policy, err := config.ReadPolicy(path)
		if err != nil {
			return fmt.Errorf("policy: %w", err)
		}
		digest, err := audit.PolicyDigest(policy.Document)
		if err != nil {
			return err
		}
		o.Known = append(o.Known, digest)
	}
	for _, path := range f.seals {
		seals, err := a.readSeals(path)
		if err != nil {
			return fmt.Errorf("--seals: %w", err)
		}
		o.Seals = append(o.Seals, seals...)
	}
	return nil
}

func (a *app) readSeals(path string) ([]seal.Seal, error) {
	file, err := os.Open(path) //nolint:gosec // the auditor names the file
	if err != nil {
		return nil, files.Error("read", path, err)
	}
	defer file.Close()
	seals, damaged, err := seal.Find(file)
	if err != nil {
		return nil, files.Error("read", path, err)
	}
	if damaged > 0 {
		console.PrintWarnings(a.Err, []string{fmt.Sprintf("%s: ignored %s, cut off or of a newer version", path, console.Count(damaged, "seal", "seals"))})
	}
	if len(seals) == 0 {
		return nil, fmt.Errorf("%s has no line such as writ-seal v1 LEDGER EVENTS HASH. Unpack it if it is compressed, and save mail as mbox or text", path)
	}
	return seals, nil
}
