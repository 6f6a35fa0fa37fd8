package program

import (
	"context"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/composestack"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

// Run runs the program with the given arguments and streams, so that tests need no process.
func (b Build) Run(ctx context.Context, args []string, in io.Reader, out, errw io.Writer) int {
	c := &console.Console{In: in, Out: out, Err: errw, Now: time.Now}
	root := b.Commands(c)
	args = withoutLineEnds(args)
	root.SetArgs(args)
	root.SetIn(in)
	stdout := watchOutput(c, root, args)
	root.SetOut(c.Out)
	root.SetErr(errw)

	late := overdue(ctx, root, args) // before executing a command, which changes the tree
	ended := make(chan error, 1)
	go func() { ended <- root.ExecuteContext(ctx) }()
	var err error
	select {
	case err = <-ended:
	case <-late:
		err = console.ErrInterrupted
	}

	err = stdout.report(c, err)
	if err == nil {
		return console.ExitOK
	}
	return c.End(err)
}

// withoutLineEnds removes what $(cat list) leaves of a file from Windows: a byte-order mark, carriage returns, and blank lines.
func withoutLineEnds(args []string) []string {
	clean := make([]string, 0, len(args))
	for i, arg := range args {
		word := strings.TrimSuffix(strings.TrimPrefix(arg, "\ufeff"), "\r")
		mayBeFlagValue := i > 0 && strings.HasPrefix(args[i-1], "-")
		if isBlankLine := word == "" && arg != ""; !isBlankLine || mayBeFlagValue {
			clean = append(clean, word)
		}
	}
	return clean
}

// unwindTime is how long an interrupted command may take to end. After that it is stuck, such as in
// reading a silent pipe.
var unwindTime = 5 * time.Second

// overdue returns a channel that is closed unwindTime after an interrupt. Services have their own
// timeout.
func overdue(ctx context.Context, root *cobra.Command, args []string) <-chan struct{} {
	late := make(chan struct{})
	if cmd, _, err := root.Find(args); err == nil && slices.Contains([]string{"serve", "eventstore", "pvesim", "demo"}, cmd.Name()) {
		return late
	}
	wait := unwindTime // the interrupt can come after a test has changed it
	context.AfterFunc(ctx, func() { time.AfterFunc(wait, func() { close(late) }) })
	return late
}

// Main runs the program as this process, and exits.
func (b Build) Main() {
	// The first interrupt shuts down in order, the second one ends the process. Neither can damage
	// the ledger: every step is durable before the next.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop)

	c := &console.Console{In: os.Stdin, Out: os.Stdout, Err: os.Stderr, Now: time.Now}
	if cleansUpHost(os.Args[1:]) {
		ctx = untilHangup(ctx)
	}
	os.Exit(composestack.Run(ctx, c, os.Args[1:], b.Run))
}
