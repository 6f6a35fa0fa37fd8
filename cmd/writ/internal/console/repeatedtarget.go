package console

import (
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// targetFlags name what a command acts on or reports on, and who acts.
var targetFlags = []string{"qemu", "lxc", "vmid", "guest", "volume", "pool", "disk", "snapshot", "archive", "person", "key"}

// adviceForSecond says what to do with a second person or key, by command. Other commands can be run again.
var adviceForSecond = map[string]string{
	"writ init":  "Add further people with writ people add-key and writ invite",
	"writ setup": "Add further people with writ invite",
	"writ sign":  "Add further signatures with writ cosign",
}

// WarnOfDroppedTargets warns of each target that a repeated flag has replaced. That is no error, because scripts may rely on it.
func WarnOfDroppedTargets(cmd *cobra.Command) {
	w := SafeWriter{W: cmd.ErrOrStderr()}
	cmd.Flags().Visit(func(f *pflag.Flag) {
		target, isSingle := f.Value.(*singleTarget)
		if !isSingle {
			return
		}

		advice, known := adviceForSecond[cmd.CommandPath()]
		if !known || (f.Name != "person" && f.Name != "key") {
			advice = "Run the command once for each"
		}
		for _, given := range target.given {
			if given != target.String() {
				fmt.Fprintf(w, "Warning: only the last --%s counts, so %s is left out. %s.\n", f.Name, given, advice)
			}
		}
	})
}

// rememberTargets prepares all commands for WarnOfDroppedTargets.
func rememberTargets(cmd *cobra.Command) {
	for _, name := range targetFlags {
		f := cmd.Flags().Lookup(name)
		if f == nil {
			continue
		}

		_, isShared := f.Value.(*singleTarget) // by two commands
		takesOne := f.Value.Type() == "int" || f.Value.Type() == "string"
		if takesOne && !isShared {
			f.Value = &singleTarget{Value: f.Value}
		}
	}

	for _, c := range cmd.Commands() {
		rememberTargets(c)
	}
}

// A singleTarget is the value of a flag that only keeps its last target. It must not point to its command: cobra never frees a
// flag with a completion, and tests build thousands of commands in one process.
type singleTarget struct {
	pflag.Value

	given []string
}

// Set implements pflag.Value.
func (s *singleTarget) Set(text string) error {
	s.given = append(s.given, text)
	return s.Value.Set(text)
}
