package console

import (
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// Complete makes the shell complete a flag with these words, even in a comma-separated list.
func Complete[S ~string](cmd *cobra.Command, flag string, words []S) {
	CompleteWith(cmd, flag, func(_ *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
		before := typed[:strings.LastIndexByte(typed, ',')+1]
		found := make([]string, len(words))
		for i, w := range words {
			found[i] = before + string(w)
		}
		return found, cobra.ShellCompDirectiveNoFileComp
	})
}

// CompleteWith makes the shell complete a flag with the words that a function returns.
func CompleteWith(cmd *cobra.Command, flag string, complete cobra.CompletionFunc) {
	// Cobra never frees a registered flag, nor what it points to. A process that runs thousands of commands, as the tests do,
	// would spend much of its time in the garbage collector.
	if !shellWantsCompletions() {
		return
	}

	if err := cmd.RegisterFlagCompletionFunc(flag, complete); err != nil {
		panic("writ: internal error: " + err.Error())
	}
}

func shellWantsCompletions() bool {
	return slices.Contains(os.Args, cobra.ShellCompRequestCmd) || slices.Contains(os.Args, cobra.ShellCompNoDescRequestCmd)
}
