package program

import (
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"sync/atomic"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

// An output is a command's standard output. It remembers a failed write, because most commands don't check theirs.
type output struct {
	to      io.Writer
	cmd     *cobra.Command
	console *console.Console
	lost    atomic.Pointer[lostOutput] // an overdue command may still be writing
}

type lostOutput struct {
	err     error
	isFatal bool
}

// watchOutput puts an output in front of the console's. Terminals stay as they are, because commands ask them for their width.
func watchOutput(c *console.Console, root *cobra.Command, args []string) *output {
	o := &output{to: c.Out, cmd: root, console: c}
	if cmd, _, err := root.Find(args); err == nil {
		o.cmd = cmd
	}

	c.OutIsFile = console.IsFile(c.Out)
	if _, isScreen := c.Out.(console.Screen); !isScreen && !console.IsTerminal(c.Out) {
		c.Out = o
	}
	return o
}

func (o *output) Write(p []byte) (int, error) {
	n, err := o.to.Write(p)
	if err == nil || len(p) == 0 {
		return n, err
	}

	if o.console.ShowsSecret { // even a closed pipe counts
		err = fmt.Errorf("%w. The new secret can't be shown again, so create another one", err)
		o.lost.Store(&lostOutput{err, true})
		return len(p), nil // report fails the command
	}

	isFatal := needsOutput(o.cmd)
	if !isClosedPipe(err) {
		o.lost.CompareAndSwap(nil, &lostOutput{err, isFatal})
	}

	if isFatal {
		return n, err
	}
	return len(p), nil // the exit code must say what became of the change, or a script would repeat it
}

// report prints that output was lost, if it was. It takes the command's result, and returns the program's.
func (o *output) report(c *console.Console, result error) error {
	lost := o.lost.Load()
	if lost == nil || errors.Is(result, lost.err) {
		return result
	}

	err := fmt.Errorf("output was lost: %w", lost.err)
	if lost.isFatal && result == nil {
		return err
	}
	c.PrintError(fmt.Errorf("warning: %w. The exit code still says what the command did", err))
	return result
}

// isClosedPipe reports whether a reader such as head has seen enough.
func isClosedPipe(err error) bool {
	const brokenPipe, noData = syscall.Errno(109), syscall.Errno(232) // on Windows
	if runtime.GOOS == "windows" && (errors.Is(err, brokenPipe) || errors.Is(err, noData)) {
		return true
	}
	return errors.Is(err, syscall.EPIPE)
}

// readers are the last words of the commands that only read.
var readers = []string{
	"applied", "changes", "check", "doctor", "export", "healthcheck", "help", "inspect", "ls", "plan", "projections", "refusals", "report",
	"schemas", "seal", "show", "status", "tail", "verify", "version", "why",
	"bash", "fish", "powershell", "zsh", // of writ completion
}

// needsOutput reports whether a command is useless without its output. Its flags must have been parsed.
func needsOutput(cmd *cobra.Command) bool {
	isHelp, _ := cmd.Flags().GetBool("help")
	isDryRun, _ := cmd.Flags().GetBool("dry-run")
	isGroup := cmd.HasSubCommands() // it prints a list or its help
	streamsData := cmd.Name() == "mcp" || (cmd.Name() == "backup" && cmd.Flags().Arg(0) == "-")

	onlyReads := isGroup || slices.Contains(readers, cmd.Name())
	changesNothing := onlyReads || isHelp || isDryRun
	return changesNothing || streamsData
}
