package console

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/writ-pve/writ/internal/text"
)

// NoArgs rejects arguments.
func NoArgs(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	if decimalForm.MatchString(args[0]) && cmd.Flag("qemu") != nil {
		return Usagef("%s takes the guest's number as --qemu %s, or --lxc %s for a container", cmd.CommandPath(), args[0], args[0])
	}
	if info, err := os.Stat(args[0]); err == nil {
		flag := "export"
		if info.IsDir() {
			flag = "store"
		}
		if cmd.Flag(flag) != nil {
			return Usagef("%s takes no argument: to read %q, put --%s before it", cmd.CommandPath(), args[0], flag)
		}
	}
	return Usagef("%s takes no argument, got %q; see %s --help", cmd.CommandPath(), args[0], cmd.CommandPath())
}

// refuseUnknownCommands makes groups of commands list them, and reject unknown names. Cobra would
// print help and exit with 0: a script with a typo would continue.
func refuseUnknownCommands(cmd *cobra.Command) {
	for _, c := range cmd.Commands() {
		refuseUnknownCommands(c)
	}
	if !cmd.HasSubCommands() {
		return
	}
	if cmd.RunE == nil {
		cmd.DisableFlagsInUseLine = true
		cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	}
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return nil
		}
		return unknownCommand(cmd, args[0])
	}
}

// ListByDefault makes a group of commands run its command ls, with that one's flags, when it is given none.
func ListByDefault(group *cobra.Command) *cobra.Command {
	ls, _, err := group.Find([]string{"ls"})
	if err != nil || ls == group {
		panic("writ: internal error: " + group.Name() + " has no command ls")
	}
	group.Flags().AddFlagSet(ls.Flags())
	group.RunE = ls.RunE
	return group
}

// commandHints say what to use in place of commands that people expect.
var commandHints = map[string]string{
	"writ uninstall":     "To remove writ, begin with writ setup --undo (docs/installing.md#remove-it)",
	"writ verify":        "To check the ledger, run writ audit verify. To check a signed file, run writ inspect FILE",
	"writ bin restore":   "To get a guest back, run writ keep GUEST",
	"writ audit replay":  "To replay and check the ledger, run writ audit verify",
	"writ policy reload": "To load the policy, run systemctl reload writ, or send SIGHUP to writ serve",
}

// unknownCommand returns an error with the names that may be meant.
func unknownCommand(cmd *cobra.Command, name string) error {
	cmd.SuggestionsMinimumDistance = min(2, len(name)/2)
	meant := ""
	if near := cmd.SuggestionsFor(name); len(near) > 0 {
		meant = "; did you mean " + strings.Join(near, " or ") + "?"
	}
	if hint, ok := commandHints[cmd.CommandPath()+" "+name]; ok {
		meant = ". " + hint + "."
	}
	return Usagef("%s has no command %q%s See %s --help", cmd.CommandPath(), name, cmp.Or(meant, "."), cmd.CommandPath())
}

// strictHelp makes the command help reject unknown names. Cobra's shows the help of another
// command.
func strictHelp(root *cobra.Command) {
	root.InitDefaultHelpCmd()
	helpCmd, _, err := root.Find([]string{"help"})
	if err != nil {
		panic("writ: internal error: " + err.Error())
	}
	helpCmd.Run = nil
	helpCmd.RunE = func(_ *cobra.Command, args []string) error {
		cmd, rest, err := root.Find(args)
		switch {
		case err != nil:
			return &UsageError{err}
		case len(rest) > 0:
			return unknownCommand(cmd, rest[0])
		}
		cmd.InitDefaultHelpFlag() // so that it is shown
		return cmd.Help()
	}
}

// OneArg requires exactly one argument. what describes it.
func OneArg(what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) != 1 {
			return Usagef("%s takes exactly one argument, %s, got %d; see %s --help", cmd.CommandPath(), what, len(args), cmd.CommandPath())
		}
		return nil
	}
}

// SomeArgs requires at least one argument. what describes them.
func SomeArgs(what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return Usagef("%s takes %s; see %s --help", cmd.CommandPath(), what, cmd.CommandPath())
		}
		return nil
	}
}

// Given returns those of the flags that are on the command line.
func Given(cmd *cobra.Command, flags ...string) []string {
	var found []string
	for _, f := range flags {
		if cmd.Flags().Changed(f) {
			found = append(found, "--"+f)
		}
	}
	return found
}

// OneOf rejects more than one of these flags.
func OneOf(cmd *cobra.Command, flags ...string) error {
	if found := Given(cmd, flags...); len(found) > 1 {
		return Usagef("%s exclude each other: give one of them", strings.Join(found, " and "))
	}
	return nil
}

// NotEmpty rejects flags with an empty value, such as from an unset variable in a script.
func NotEmpty(cmd *cobra.Command, flags ...string) error {
	for _, name := range Given(cmd, flags...) {
		name = strings.TrimLeft(name, "-")
		if slices.Contains([]string{"", "[]", "0"}, cmd.Flags().Lookup(name).Value.String()) {
			return Usagef("--%s is given and empty: say which, or leave it out", name)
		}
	}
	return nil
}

// flagError explains what a flag accepts, or which one was probably meant.
func flagError(cmd *cobra.Command, err error) error {
	if typed := cmd.Flags().Args(); cmd.HasSubCommands() && len(typed) > 0 {
		return unknownCommand(cmd, typed[0]) // the flag belongs to a misspelled command
	}

	var unknown *pflag.NotExistError
	var empty *pflag.ValueRequiredError
	var wrong *pflag.InvalidValueError
	switch {
	case errors.As(err, &unknown):
		return unknownFlag(cmd, unknown)
	case errors.As(err, &empty):
		return fmt.Errorf("--%s needs a value; see %s --help", empty.GetFlag().Name, cmd.CommandPath())
	case !errors.As(err, &wrong):
		return err
	case errors.Is(err, errLeadingZero):
		return fmt.Errorf("--%s %q: numbers are decimal: write %s",
			wrong.GetFlag().Name, wrong.GetValue(), strings.TrimLeft(wrong.GetValue(), "0"))
	}

	takes := map[string]string{
		"int": "a whole number", "int64": "a whole number", "uint64": "a whole number",
		"duration": "a duration such as " + text.DurationExamples(wrong.GetValue(), "5m, 12h, 14d or 2w"), "bool": "true or false",
	}[wrong.GetFlag().Value.Type()]
	if takes == "" {
		return err
	}

	switch wrong.GetFlag().Name {
	case "qemu", "lxc", "vmid":
		takes += ": give the guest's number (VMID), such as 105"
		if strings.Contains(cmd.Use, "GUEST") {
			takes += ", or its name without a flag"
		} else if cmd.Flag("guest") != nil {
			takes += ", or its name with --guest"
		}
	}
	return fmt.Errorf("--%s %q is not %s", wrong.GetFlag().Name, wrong.GetValue(), takes)
}

// FlagHints are a command's annotations for flags that people expect, but that it lacks. Each says what to use instead.
type FlagHints = map[string]string

// synonyms maps flags that people know from other programs to writ's.
var synonyms = map[string][]string{
	"since": {"from"}, "to": {"until"}, "vmid": {"qemu", "lxc"}, "n": {"limit"}, "o": {"out"}, "output": {"out"},
}

// formatFlags choose the output's format in other programs.
var formatFlags = []string{"o", "ojson", "o=json", "output", "format"}

func unknownFlag(cmd *cobra.Command, unknown *pflag.NotExistError) error {
	name, dashes := unknown.GetSpecifiedName(), "--"
	if letters := unknown.GetSpecifiedShortnames(); letters != "" {
		name, dashes = letters, "-" // pflag parses -policy as six flags
	}
	var known []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) { known = append(known, f.Name) })
	meant := "."
	if hint, ok := cmd.Annotations["--"+name]; ok {
		meant = ". " + hint + "."
	} else if others := synonyms[name]; others != nil && slices.Contains(known, others[0]) {
		meant = "; did you mean --" + strings.Join(others, " or --") + "?"
	} else if slices.Contains(formatFlags, name) {
		meant = ". For JSON, use --json."
	} else if near := text.Nearest(name, known); near != "" {
		meant = "; did you mean --" + near + "?"
	}
	return fmt.Errorf("%s has no flag %s%s%s See %s --help", cmd.CommandPath(), dashes, name, meant, cmd.CommandPath())
}

// Strict makes all commands of a program reject mistakes that cobra ignores.
func Strict(root *cobra.Command) {
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error { return &UsageError{flagError(cmd, err)} })
	root.SetUsageFunc(usage)
	root.SetHelpFunc(help)
	refuseUnknownCommands(root)
	strictHelp(root)
	decimalNumbersAndDays(root)
	rememberTargets(root)
}

// decimalNumbersAndDays makes all flags parse numbers as decimal, and accept days and weeks in
// durations. pflag parses 0200 as octal: an operation would act on guest 128.
func decimalNumbersAndDays(cmd *cobra.Command) {
	wrap := func(f *pflag.Flag) {
		switch f.Value.(type) {
		case decimalFlag, daysFlag: // two commands share it
			return
		}
		switch f.Value.Type() {
		case "int", "int64", "uint64":
			f.Value = decimalFlag{f.Value}
		case "duration":
			f.Value = daysFlag{f.Value}
			if f.DefValue == "0s" {
				f.DefValue = "0" // hidden in help
			}
		}
	}
	cmd.Flags().VisitAll(wrap)
	cmd.PersistentFlags().VisitAll(wrap)
	for _, c := range cmd.Commands() {
		decimalNumbersAndDays(c)
	}
}

// A decimalFlag accepts decimal digits without leading zeros.
type decimalFlag struct{ pflag.Value }

var decimalForm = regexp.MustCompile(`^-?(0|[1-9][0-9]*)$`)

var errLeadingZero = errors.New("a number begins with another digit than 0")

// Set implements pflag.Value.
func (d decimalFlag) Set(text string) error {
	if !decimalForm.MatchString(text) {
		if rest := strings.TrimLeft(text, "0"); rest != text && decimalForm.MatchString(rest) {
			return errLeadingZero
		}
		return errors.New("not a whole number")
	}
	return d.Value.Set(text)
}

// A daysFlag accepts durations such as 30s, 2d or 1w.
type daysFlag struct{ pflag.Value }

// Set implements pflag.Value.
func (d daysFlag) Set(value string) error {
	span, err := text.ParseDuration(value)
	if err != nil {
		return err
	}
	return d.Value.Set(span.String())
}
