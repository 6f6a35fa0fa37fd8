package program

import (
	"context"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

// cleansUpHost reports whether a command line runs setup or a rehearsal. Both must remove a temporary token that has root's rights.
func cleansUpHost(args []string) bool {
	isOne := func(name string) bool { return name == "setup" || name == "rehearse" }
	if !slices.ContainsFunc(args, isOne) { // other commands needn't build the tree twice
		return false
	}

	cmd, _, err := Build{}.Commands(&console.Console{Now: time.Now}).Find(args)
	return err == nil && isOne(cmd.Name())
}

// untilHangup returns a context that ends when the terminal is lost, except under nohup. The signal stays caught for good: both the
// shell and the kernel may send it, and the second one must not cut the cleanup short.
//
// Without a terminal, as under ssh, a lost connection only closes the output's pipe. The command then runs to its end, and cleans up.
// SIGPIPE doesn't end the context, because a broken connection to the host raises it, too.
func untilHangup(ctx context.Context) context.Context {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // unlike with Ignore, child processes keep the default
	if signal.Ignored(syscall.SIGHUP) {
		return ctx
	}

	hangup := make(chan os.Signal, 1)
	signal.Notify(hangup, syscall.SIGHUP)

	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		<-hangup
	}()
	return ctx
}
