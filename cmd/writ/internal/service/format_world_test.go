//go:build slow || long

package service_test

import (
	"fmt"
	"log/slog"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/feature"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signin"
	"github.com/writ-pve/writ/domain/standing"
)

func openLedger(t *testing.T, c *config.Config) *ledger.Ledger {
	t.Helper()
	store, err := ledger.Open(t.Context(), c, slog.New(slog.DiscardHandler))
	sitetest.NoError(t, err)
	return store
}

// typesOn returns the types of all events, in their order.
func typesOn(t *testing.T, store eventstore.Store) (types []string) {
	t.Helper()
	for e, err := range store.ReadAll(t.Context(), eventstore.Cursor{}, eventstore.Filter{}) {
		sitetest.NoError(t, err)
		types = append(types, e.Type)
	}
	return types
}

func isFrozen(typ string) bool { return slices.Contains(servicetest.FrozenRecords, typ) }

func TestNextStartFinishesAnInterruptedRaise(t *testing.T) {
	steps := []string{op.TypeTookOver, feature.TypeUsed, op.TypeNewerWritRequired, op.TypeTookOver}
	for done := 1; done <= len(steps); done++ {
		t.Run(fmt.Sprint("after step ", done), func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w, only, _ := servicetest.NewReplicas(t)
				w.Conf = &only
				store := openLedger(t, &only)

				var first sync.Once
				wrapDatabase(t, func(db bubbletest.Database) ledger.Database {
					first.Do(func() {
						db.After = func(call storetest.AppendCall, _ eventstore.Appended, _ error) {
							if call.N == done {
								db.Cut()
							}
						}
					})
					return db
				})
				sitetest.NoError(t, w.TryStart())
				_ = w.Service.Stop(servicetest.AlreadyCanceled()) // it can't reach its ledger
				if got := typesOn(t, store); !slices.Equal(got, steps[:done]) {
					t.Fatalf("after the crash: got %v, want %v", got, steps[:done])
				}

				w.Start()
				types := typesOn(t, store)
				raised := slices.Index(types, op.TypeNewerWritRequired)
				firstOfTerm := slices.IndexFunc(types, func(typ string) bool { return !isFrozen(typ) })
				if raised < 0 || firstOfTerm < raised || !slices.Contains(types[raised:firstOfTerm], op.TypeTookOver) {
					t.Errorf("got %v, want the raise, and a takeover, before all else", types)
				}
				if used, err := feature.On(t.Context(), store); err != nil || len(used) != 1 {
					t.Errorf("got the features %+v, %v; want the format once", used, err)
				}
			})
		})
	}
}

func TestStandbyLeavesTheFormatAsItIs(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, _, second := servicetest.NewReplicas(t)
		store := openLedger(t, &second)
		_, err := leader.TakeOver(t.Context(), store, journal.Identity{Site: gate.Site{Agent: second.Agent}, Instance: "old"}, clock.System{})
		sitetest.NoError(t, err)

		second.Store.EventStoreDB.Lease = config.Duration(time.Hour)
		w.Conf = &second
		sitetest.NoError(t, w.TryStart())
		w.Until("its report", func() bool { return slices.Contains(typesOn(t, store), op.TypeInstanceReported) })
		w.Stop()

		if types := typesOn(t, store); slices.Contains(types, feature.TypeUsed) || slices.Contains(types, op.TypeNewerWritRequired) {
			t.Errorf("got %v", types)
		}
	})
}

func TestNewerFormatHaltsAStandbyAndRefusesAStart(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, first, second := servicetest.NewReplicas(t)
		store := openLedger(t, &second)
		_, err := leader.TakeOver(t.Context(), store, journal.Identity{Site: gate.Site{Agent: second.Agent}, Instance: "new"}, clock.System{})
		sitetest.NoError(t, err)
		w.Conf = &second
		sitetest.NoError(t, w.TryStart())

		raised := func(uint64) ([]byte, error) { return op.Marshal(op.NewerWritRequired{Format: eventstore.Format + 1}) }
		_, err = journal.NewAppender(store, op.StoreStream).Append(t.Context(), "x", op.TypeNewerWritRequired, raised)
		sitetest.NoError(t, err)

		for _, path := range []string{"/v1/freeze", "/v1/standing/" + string(servicetest.NewNonce()) + "/void"} {
			if got := service.AnswerOf(t, w.Service, http.MethodPost, path, `{"reason": "a test"}`); !strings.Contains(got, "upgrade this one") {
				t.Errorf("POST %s: got %s", path, got)
			}
		}
		w.Until("the halt", func() bool { return w.Service.Engine.Suspended() != nil })
		service.WantEntries(t, service.EntriesOf(t, w.Service, attention.Halted), "upgrade writ")
		if status := service.AnswerOf(t, w.Service, http.MethodGet, "/v1/status", ""); strings.Contains(status, "accept-rollback") {
			t.Errorf("the status takes the ledger for an old copy: %s", status)
		}
		w.Stop()

		before := typesOn(t, store)
		if slices.Contains(before, standing.TypeFrozen) || slices.Contains(before, standing.TypeVoided) {
			t.Errorf("the standby has recorded a no: %v", before)
		}

		began := clock.System{}.Now()
		_, err = servicetest.Start(t, &first)
		if waited := (clock.System{}).Now().Sub(began); !ledger.IsNewer(err) || waited > time.Second {
			t.Errorf("a start: got %v after %s, want a refusal at once", err, waited)
		}
		if after := typesOn(t, store); len(after) != len(before) {
			t.Errorf("the refused start has appended %v", after[len(before):])
		}
	})
}

// changingCalls returns a body for each route that isn't a GET.
func changingCalls() map[string]string {
	const reason, envelope = `{"reason": "a test"}`, `{"envelope": "e30="}`
	const guest = `{"guest": {"type": "qemu", "vmid": 911}}`
	digest := `{"policy_sha256": "` + strings.Repeat("1", 64) + `"}`

	return map[string]string{
		"POST /v1/bin/leftovers/dismiss":              `{"volume": "local-lvm:vm-911-disk-0"}`,
		"POST /v1/bin/{type}/{vmid}/keep":             reason,
		"POST /v1/freeze":                             reason,
		"POST /v1/freeze/end":                         envelope,
		"POST /v1/ops":                                `{"intent": {"class": "guest-start", "target": ` + guest + `}}`,
		"POST /v1/ops/{nonce}/void":                   reason,
		"POST /v1/passkeys":                           `{"key": "x", "credential": "AAAA", "origin": "http://localhost", "signature": "AAAA"}`,
		"POST /v1/passkeys/{person}/{number}/confirm": digest,
		"POST /v1/policy/preview":                     `{"policy": {}}`,
		"POST /v1/policy/reload":                      digest,
		"POST /v1/recovery/{nonce}/resolve":           envelope,
		"POST /v1/recovery/{nonce}/signatures":        envelope,
		"POST /v1/release/rehearsals":                 `{"version": "9.0.0"}`,
		"POST /v1/requests":                           `{"intent": {"class": "guest-stop", "target": ` + guest + `}, "reason": "a test"}`,
		"POST /v1/requests/{nonce}/signatures":        `{"key": "SHA256:x", "signature": "AAAA"}`,
		"POST /v1/requests/{nonce}/withdraw":          reason,
		"POST /v1/session":                            `{"secret": "x"}`,
		"DELETE /v1/session":                          "",
		"POST /v1/session/passkey":                    `{"challenge": "x", "credential": "AAAA", "signature": "AAAA"}`,
		"POST /v1/standing":                           envelope,
		"POST /v1/standing/{nonce}/void":              reason,
		"POST /v1/store/backup":                       `{}`,
		"POST /v1/store/rebuild-view":                 `{"view": "requests"}`,
	}
}

// callChangingRoutes calls each route that isn't a GET, once for each nonce if it has one.
func callChangingRoutes(t *testing.T, s *service.Service, nonces []string) {
	t.Helper()
	calls := changingCalls()
	fill := strings.NewReplacer("{type}", "qemu", "{vmid}", "206", "{person}", "bob", "{number}", "4719-0362")

	for route, item := range s.API().API.OpenAPI().Paths {
		for method, exists := range map[string]bool{
			http.MethodPost: item.Post != nil, http.MethodPut: item.Put != nil, http.MethodPatch: item.Patch != nil, http.MethodDelete: item.Delete != nil,
		} {
			body, listed := calls[method+" "+route]
			if exists && !listed {
				t.Errorf("%s %s: give it a body in changingCalls", method, route)
			}
			if !exists {
				continue
			}

			for _, nonce := range nonces {
				service.AnswerOf(t, s, method, strings.Replace(fill.Replace(route), "{nonce}", nonce, 1), body)
				if !strings.Contains(route, "{nonce}") {
					break
				}
			}
		}
	}
}

// TestFrozenRecordsKeepTheirMembers in e2e/commands is the other half of this test.
func TestStandbyOnlyWritesFrozenRecords(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, second := newLeader(t)
		nonces := append(w.FillLedger(), string(servicetest.NewNonce()))

		var mu sync.Mutex
		written := make(map[string]bool)
		wrapDatabase(t, func(db bubbletest.Database) ledger.Database {
			db.Before = func(call storetest.AppendCall) {
				mu.Lock()
				defer mu.Unlock()
				for _, e := range call.Events {
					written[e.Type] = true
				}
			}
			return db
		})

		standby, err := servicetest.Start(t, second)
		sitetest.NoError(t, err)
		callChangingRoutes(t, standby, nonces)
		for _, call := range []string{
			"GET /nodes/pve1/qemu/911/config", "POST /nodes/pve1/qemu vmid=912&name=made", "POST /nodes/pve1/qemu vmid=911",
			"PUT /nodes/pve1/qemu/912/config protection=1", "POST /nodes/pve1/qemu/911/snapshot snapname=auto",
			"DELETE /nodes/pve1/qemu/911/snapshot/auto", "POST /nodes/pve1/qemu/911/status/stop", "DELETE /nodes/pve1/qemu/911",
		} {
			words := strings.Fields(call)
			w.Call(standby.GatewayURL, words[0], words[1], words[2:]...)
		}
		_, err = standby.Desk.Keep(t.Context(), request.Caller{Name: "local"}, op.Guest{Type: op.QEMU, VMID: 206}, "")
		if err == nil {
			t.Error("the standby has taken a keep")
		}
		sitetest.NoError(t, clock.System{}.Wait(t.Context(), 2*time.Minute)) // for its work in the background
		sitetest.Stop(t, standby)

		signInAndOut(t, second)

		for typ := range written {
			if !isFrozen(typ) {
				t.Errorf("a standby has appended %s, which an older leader may not understand: refuse that call, or freeze the event", typ)
			}
		}
		for _, typ := range []string{
			op.TypeInstanceReported, op.TypeVoided, standing.TypeVoided, standing.TypeFrozen, client.TypeMadeGuest,
			signin.TypeSignedIn, signin.TypeSignedOut,
		} {
			if !written[typ] {
				t.Errorf("the standby has appended no %s, so the test's calls no longer reach it", typ)
			}
		}
	})
}

// signInAndOut starts an instance that demands a sign-in, and uses a link there.
func signInAndOut(t *testing.T, c *config.Config) {
	t.Helper()
	c.TokensFile, c.Serve.URL = filepath.Join(t.TempDir(), "tokens.yaml"), "http://localhost:7420"
	s, err := servicetest.Start(t, c)
	sitetest.NoError(t, err)
	defer sitetest.Stop(t, s)

	var secret string
	_, err = c.AddLink(c.Serve.URL, config.TokenEntry{Name: "alice", Created: time.Now().UTC()}, func(link string) error {
		_, secret, _ = strings.Cut(link, "/#/sign-in/")
		return nil
	})
	sitetest.NoError(t, err)
	service.SignInAndOut(t, s, c.Serve.URL, secret)
}
