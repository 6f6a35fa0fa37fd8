package console

import (
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// targetFlags name what a command acts on, or reports on.
var targetFlags = []string{"qemu", "lxc", "vmid", "guest", "volume", "pool", "disk", "snapshot", "archive"}

// warnOfDroppedTargets makes all commands warn if a repeated flag replaces a target. That is no error, because scripts may rely on it.
func warnOfDroppedTargets(cmd *cobra.Command) {
	for _, name := range targetFlags {
		f := cmd.Flags().Lookup(name)
		if f == nil {
			continue
		}

		_, isShared := f.Value.(singleTarget) // by two commands
		takesOne := f.Value.Type() == "int" || f.Value.Type() == "string"
		if takesOne && !isShared {
			f.Value = singleTarget{Value: f.Value, flag: f, cmd: cmd}
		}
	}

	for _, c := range cmd.Commands() {
		warnOfDroppedTargets(c)
	}
}

// A singleTarget is the value of a flag that only keeps its last target.
type singleTarget struct {
	pflag.Value

	flag *pflag.Flag
	cmd  *cobra.Command
}

// Set implements pflag.Value.
func (s singleTarget) Set(text string) error {
	dropped := s.String()
	if err := s.Value.Set(text); err != nil {
		return err
	}

	if s.flag.Changed && dropped != s.String() {
		fmt.Fprintf(SafeWriter{W: s.cmd.ErrOrStderr()}, "Warning: only the last --%s counts, so %s is left out. Run the command once for each.\n",
			s.flag.Name, dropped)
	}
	return nil
}
