//go:build slow || long

package inprocess_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/inprocess"
	"github.com/writ-pve/writ/cmd/writ/inprocess/inprocesstest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/signedop"
)

// addPhone adds a recipient of notices, and returns the texts that it gets.
func (s *site) addPhone(status int) <-chan string {
	got := make(chan string, 100)
	server := bubbletest.Serve(s.t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		got <- r.Header.Get("Title") + string(must(io.ReadAll(r.Body)))
		w.WriteHeader(status)
	}))
	sitetest.NoError(s.t, os.WriteFile(filepath.Join(s.dir, "phone"), []byte(server.URL+"/topic"), 0o600))
	s.configure("agent: lab", "agent: lab\nnotify: [{name: phone, type: ntfy, url_file: phone}]")
	return got
}

func wantCloseWithin(t *testing.T, opened *inprocess.Service, limit time.Duration) {
	t.Helper()
	began := time.Now()
	sitetest.NoError(t, opened.Close())
	if took := time.Since(began); took > limit {
		t.Errorf("Close took %s, want at most %s", took, limit)
	}
}

func TestShortProgramSendsItsNoticeOnce(t *testing.T) {
	for _, how := range []string{"embedded", "database", "op ends during Close"} {
		t.Run(how, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				s := newSite(t)
				phone, patience := s.addPhone(http.StatusOK), 2*time.Second
				switch how {
				case "database":
					s.useDatabase(bubbletest.ShareDatabase(t, s.ledgerID()), "a")
				case "op ends during Close":
					must(s.Sim.Inject(cluster.Fault{Kind: cluster.TaskDelay, VMID: 100, Stage: "lock", Delay: 8 * time.Second}))
					patience = 15 * time.Second
				}
				for _, want := range []int{1, 0} {
					opened := s.open(inprocess.Options{})
					opened.RunJob(within(t, 2*time.Second), destroy(100), s.writ, inprocess.Send)
					wantCloseWithin(t, opened, patience)
					var got []string
					for len(phone) > 0 {
						if text := <-phone; !strings.Contains(text, "policy") {
							got = append(got, text)
						}
					}
					if len(got) != want || (want == 1 && !strings.Contains(got[0], "web-1")) {
						t.Errorf("got the notices %q, want %d about web-1", got, want)
					}
				}
			})
		})
	}
}

func TestShortProgramAnnouncesGuestInRecycleBinOnce(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s := newSite(t)
		phone := s.addPhone(http.StatusOK)
		opened := s.open(inprocess.Options{})
		c, removal := opened.Client(inprocesstest.Person), client.Removal("qemu", 101, "db-1", "retired")
		must(c.Sign(t.Context(), must(c.Request(t.Context(), removal)), removal, s.Key))
		clocktest.Pass(3 * time.Second)
		wantCloseWithin(t, opened, time.Second)
		var last string
		for len(phone) > 0 {
			last = <-phone
		}
		if !strings.Contains(last, "db-1 is in the recycle bin") {
			t.Errorf("got the last notice %q, want the one about the recycle bin", last)
		}
		if wantCloseWithin(t, s.open(inprocess.Options{}), time.Second); len(phone) > 0 {
			t.Errorf("the next run sent %q", <-phone)
		}
	})
}

func TestCloseGivesUpOnUnreachableRecipient(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s := newSite(t)
		s.addPhone(http.StatusServiceUnavailable)
		opened := s.open(inprocess.Options{})
		s.run(opened, job.Succeeded)
		wantCloseWithin(t, opened, 6*time.Second)
	})
}

func TestCloseKeepsToGraceIfReplyIsLost(t *testing.T) {
	for name, c := range map[string]struct {
		lost cluster.Fault
		exec inprocess.Executor
		want job.Outcome
	}{
		"of Send":           {cluster.Fault{Method: http.MethodDelete, Path: "/nodes/*/qemu/100"}, inprocess.Send, job.Succeeded},
		"of its own client": {cluster.Fault{Method: http.MethodDelete, Path: "/nodes/*/qemu/100"}, send, job.Succeeded},
		"for every token":   {cluster.Fault{Path: "/access/users/*/token/*", Times: -1}, inprocess.Send, job.Failed},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				s := newSite(t)
				opened := s.open(inprocess.Options{})
				c.lost.Kind, c.lost.Point = cluster.FaultHold, cluster.PointReply
				held := must(s.Sim.Inject(c.lost))
				wantError(t, opened.RunJob(within(t, time.Second), destroy(100), s.writ, c.exec), inprocess.ErrUnknown)
				wantCloseWithin(t, opened, 21*time.Second)
				held.Release()

				opened = s.open(inprocess.Options{Executor: forbidden(t)})
				if got := s.run(opened, c.want, job.AlreadyApplied); got.Attempt != 1 {
					t.Errorf("got %+v, want recovery to end the first attempt", got)
				}
				s.wantSound(opened)
			})
		})
	}
}

func TestClientActsForPersonUntilServiceIsDone(t *testing.T) {
	withService(t, func(t *testing.T, s *site, opened *inprocess.Service) {
		removal := client.Removal("qemu", 101, "db-1", "retired")
		_, err := opened.Client("mallory").Request(t.Context(), removal)
		if p, ok := errors.AsType[*route.Problem](err); !ok || p.Reason != route.UnknownPerson {
			t.Errorf("got %v, want an unknown person rejected", err)
		}
		c := opened.Client(inprocesstest.Person)
		made := must(c.Request(t.Context(), removal))
		if made.RequestedBy != inprocesstest.Person || made.AskedBy == inprocesstest.Person {
			t.Errorf("got a request for %s by %s, want the login on record, as with --as", made.RequestedBy, made.AskedBy)
		}
		must(c.Sign(t.Context(), made, removal, s.Key))
		must(c.Keep(t.Context(), "qemu", 101, ""))

		kept := false
		for e, err := range c.Events(within(t, time.Minute), client.EventQuery{}) {
			if kept = kept || e.Type == "GuestKept"; e.CaughtUp {
				if route.Ended(opened.Done()) {
					t.Error("Done is closed before Close")
				}
				go opened.Close()
			}
			if errors.Is(err, context.DeadlineExceeded) {
				t.Error("Events outlasts the service")
			}
		}
		if <-opened.Done(); !kept {
			t.Error("the events lack the keep")
		}
	})
}

func TestFailureOfServiceClosesDone(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s, listen := newSite(t), localenv.Listen
		var socket net.Listener
		localenv.Listen = func(ctx context.Context, kind, address string) (_ net.Listener, err error) { // until the bubble ends
			socket, err = listen(ctx, kind, address)
			return socket, err
		}
		opened := must(inprocess.Open(t.Context(), s.Config, inprocess.Options{Log: io.Discard}))
		sitetest.NoError(t, socket.Close())
		if clocktest.Pass(time.Second); !route.Ended(opened.Done()) {
			t.Error("Done is still open")
		}
		if err := opened.Close(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("Close returned %v, want the failure", err)
		}
		wantError(t, opened.RunJob(t.Context(), snapshot("late"), nil, forbidden(t)), net.ErrClosed)
	})
}

func TestLoggerGetsLogWithoutWholeNonces(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s, log := newSite(t), new(strings.Builder)
		nonce := must(signedop.Parse(s.writ)).Nonce()
		opened := s.open(inprocess.Options{Logger: slog.New(slog.NewJSONHandler(log, nil))})
		opened.RunJob(t.Context(), destroy(100), s.writ, func(context.Context, inprocess.Call) (string, error) {
			return "", fmt.Errorf("%w: %s", inprocess.ErrNotSent, nonce.Stream())
		})
		sitetest.NoError(t, opened.Close())
		if got := log.String(); !strings.Contains(got, "op-"+nonce.Short()) || strings.Contains(got, string(nonce)) {
			t.Errorf("want only the short nonce in the log:\n%s", got)
		}
	})
}

func TestWrappedDefaultTransportIsHarmless(t *testing.T) {
	plain := http.DefaultTransport
	defer func() { http.DefaultTransport = plain }()
	http.DefaultTransport = struct{ http.RoundTripper }{plain}

	s := newSite(t)
	phone, collector := s.addPhone(http.StatusOK), bubbletest.Serve(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	s.configure("agent: lab", fmt.Sprintf("agent: lab\ntracing: {endpoint: %q}", collector.URL))
	access.AdministratorWithToken(collector.URL, nil, "id", "secret")
	opened := s.open(inprocess.Options{})
	s.run(opened, job.Succeeded)
	if sitetest.NoError(t, opened.Close()); len(phone) == 0 {
		t.Error("no notice arrived")
	}
}
