//go:build slow || long

package inprocess_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/inprocess"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
)

const killVariable = "WRIT_TEST_KILL_AT"

// runUntilKilled is the program that TestKilledProgramDestroysAtMostOnce starts.
func runUntilKilled(moment string) {
	dieAt := func(here string) {
		if here == moment {
			_ = must(os.FindProcess(os.Getpid())).Kill()
			select {}
		}
	}
	opened := must(inprocess.Open(context.Background(), "writ.yaml", inprocess.Options{
		Executor: func(ctx context.Context, call inprocess.Call) (string, error) {
			fmt.Println("called")
			dieAt("inside, before sending")
			defer dieAt("inside, after sending")
			return send(ctx, call)
		},
	}))
	must(opened.RunSignedJob(context.Background(), must(io.ReadAll(os.Stdin))))
}

func TestKilledProgramDestroysAtMostOnce(t *testing.T) {
	for moment, c := range map[string]struct {
		atPath          string // the host kills the program when it gets such a request
		calls, destroys int
	}{
		"before the executor":    {"/access/acl", 0, 0},
		"inside, before sending": {"", 1, 0},
		"inside, after sending":  {"", 1, 1},
		"after the executor":     {":qmdestroy:", 1, 1},
	} {
		t.Run(moment, func(t *testing.T) {
			t.Parallel()
			alive, kill := context.WithCancel(t.Context())
			defer kill()
			s := newSite(t)
			s.intercept(func(r *http.Request) bool {
				readsACL := r.Method == http.MethodGet && strings.HasSuffix(r.URL.Path, "/acl")
				if c.atPath == "" || !strings.Contains(r.URL.Path, c.atPath) || readsACL || alive.Err() != nil {
					return true
				}
				kill()
				<-r.Context().Done()
				return false
			})
			program := exec.CommandContext(alive, must(os.Executable()))
			program.Dir, program.Env = s.dir, append(os.Environ(), killVariable+"="+moment)
			program.Stdin = bytes.NewReader(s.writ)
			said, err := program.CombinedOutput()
			if err == nil || string(said) != strings.Repeat("called\n", c.calls) {
				t.Fatalf("got %q and %v, want %d calls and a kill", said, err, c.calls)
			}

			opened := s.open(inprocess.Options{Executor: forbidden(t)})
			if c.destroys == 1 {
				s.run(opened, job.Succeeded, job.AlreadyApplied)
			} else if got := s.run(opened, job.Failed); got.State != op.StateFailedClean {
				t.Errorf("got %+v, want a failure without an effect", got)
			}
			s.wantDestroys(c.destroys)
			s.wantSound(opened)
		})
	}
}
