package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/notice"
)

func newNotifyCmd(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use: "notify", Short: "Test notifications",
		Long: `People and programs can be notified when a request waits for approval, when an operation has run,
failed or needs manual resolution, and when nothing is launched any more. The configuration lists
them under notify.`,
	}
	cmd.AddCommand(newNotifyTestCmd(a))
	return cmd
}

func newNotifyTestCmd(a *app) *cobra.Command {
	var path string
	cmd := &cobra.Command{
		Use: "test [NAME...]", Short: "Send a test notification to all recipients, or to some",
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, names []string) error { return a.testNotify(cmd, path, names) },
	}
	config.RegisterFlag(cmd.Flags(), &path)
	return cmd
}

type notifyTest struct {
	Name  string `json:"name"`
	OK    bool   `json:"ok"`
	Error string `json:"error,omitempty"`
	// Stuck is set if the service's own notices don't arrive. A test bypasses their queue.
	Stuck string `json:"stuck,omitempty"`
}

func (a *app) testNotify(cmd *cobra.Command, path string, names []string) error {
	c, err := config.Load(path, os.Environ())
	if err != nil {
		return err
	}
	tests, err := notifyTests(c, a.Now)
	if err != nil {
		return err
	}

	// Further addresses of a recipient of mail are named NAME/ADDRESS.
	named := func(t notifyTry, name string) bool { return t.name == name || strings.HasPrefix(t.name, name+"/") }
	for _, name := range names {
		if !slices.ContainsFunc(tests, func(t notifyTry) bool { return named(t, name) }) {
			return console.Usagef("%q is not under notify in %s", name, path)
		}
	}
	if len(tests) == 0 {
		return errors.New(path + " lists no recipients under notify")
	}

	results := []notifyTest{}
	failed := false
	stuck := stuckRecipients(cmd.Context(), c)
	for _, t := range tests {
		if len(names) > 0 && !slices.ContainsFunc(names, func(name string) bool { return named(t, name) }) {
			continue
		}

		err := t.send(cmd.Context())
		result := notifyTest{Name: t.name, OK: err == nil, Stuck: stuck[t.name]}
		if err != nil {
			result.Error, failed = err.Error(), true
		}
		results = append(results, result)
	}

	return a.ShowCheck(results, !failed, func(w io.Writer) { notifyTestText(w, results) })
}

// stuckRecipients returns what the running service says about each recipient that it can't reach.
func stuckRecipients(ctx context.Context, c *config.Config) map[string]string {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	var status httpapi.ServiceStatus
	if service, err := apiclient.Local(c); err == nil {
		status, _ = service.API().Status(ctx) // people also test before the first start
	}
	stuck := make(map[string]string)
	for _, e := range status.Attention {
		if attention.Kind(e.Kind) == attention.Notices {
			stuck[e.Subject] = e.Text
		}
	}
	return stuck
}

// A notifyTry sends a test to one recipient.
type notifyTry struct {
	name string
	send func(context.Context) error
}

func notifyTests(c *config.Config, now func() time.Time) ([]notifyTry, error) {
	recipients, err := c.Recipients(now)
	if err != nil {
		return nil, err
	}
	collectors, err := c.Collectors()
	if err != nil {
		return nil, err
	}
	var all []notifyTry
	for _, r := range recipients {
		all = append(all, notifyTry{r.Name, func(ctx context.Context) error {
			return r.Send(ctx, notice.OfTest(c.Agent, r.Name, now()), c.Serve.LinkedPage())
		}})
	}
	for _, to := range collectors {
		all = append(all, notifyTry{to.Name, func(ctx context.Context) error {
			return to.Test(ctx, clock.System{}, c.Agent, c.Instance)
		}})
	}
	return all, nil
}

func notifyTestText(w io.Writer, results []notifyTest) {
	t := console.NewTable(w)
	for _, r := range results {
		if r.OK && r.Stuck != "" {
			fmt.Fprintf(t, "%s\tthe test arrived, BUT: %s. See writ status\n", r.Name, r.Stuck)
		} else if r.OK {
			fmt.Fprintf(t, "%s\ttaken\n", r.Name)
		} else {
			fmt.Fprintf(t, "%s\tFAILED: %s\n", r.Name, r.Error)
		}
	}
	_ = t.Flush() // to a buffer or a terminal
}
