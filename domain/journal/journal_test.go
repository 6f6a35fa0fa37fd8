package journal_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

const nonce = op.Nonce("6f1c9a0e5d7b4c2f8a3e1d0c9b8a7f6e")

// taken is an event: a place was taken.
type taken struct {
	By string `json:"by"`
}

func (taken) Type() string { return "Taken" }

// written is an event of any form.
type written map[string]any

func (written) Type() string { return "Taken" }

// places is a stream in which each name occurs once.
func places() journal.Stream[[]string] {
	return journal.Stream[[]string]{
		Name: "places-" + string(nonce), Nonce: nonce, Correlation: "places",
		Fold: func(all []string, rec op.Record) ([]string, error) {
			var e taken
			if err := op.Unmarshal(rec.Data, &e); err != nil {
				return all, err
			}
			if slices.Contains(all, e.By) {
				return all, errors.New("taken twice by " + e.By)
			}
			return append(slices.Clip(all), e.By), nil
		},
	}
}

func open(store eventstore.Store) *journal.Journal[[]string] {
	return journal.New(store, clocktest.Clock{}, places())
}

// take takes a place if fewer than most are taken.
func take(by string, most int) func([]string) (journal.Event, error) {
	return func(all []string) (journal.Event, error) {
		if len(all) >= most {
			return nil, errFull
		}
		return taken{by}, nil
	}
}

var errFull = errors.New("all places are taken")

func wantPlaces(t *testing.T, store eventstore.Store, want ...string) {
	t.Helper()
	if got, err := places().Load(t.Context(), store); err != nil || !slices.Equal(got, want) {
		t.Errorf("on record: %v, %v; want %v", got, err, want)
	}
}

func TestUpdateDecidesAgainAfterALostRace(t *testing.T) {
	memory := storetest.NewMemory("3f9c2ab41d6e4a70")
	store := storetest.NewFaulty(memory)
	store.Before = func(c storetest.AppendCall) {
		if c.N == 1 {
			if _, err := open(memory).Update(t.Context(), take("rival", 2)); err != nil {
				t.Error(err)
			}
		}
	}
	if got, err := open(store).Update(t.Context(), take("a", 2)); err != nil || !slices.Equal(got, []string{"rival", "a"}) {
		t.Errorf("with room for both: got %v, %v", got, err)
	}
	if _, err := open(store).Update(t.Context(), take("b", 2)); !errors.Is(err, errFull) {
		t.Errorf("without room: got %v", err)
	}
	wantPlaces(t, memory, "rival", "a")
}

func TestUpdateRecordsOnceDespiteLostAnswers(t *testing.T) {
	for _, fault := range []storetest.Fault{storetest.Lost, storetest.DoneButFailed, storetest.Late} {
		for _, rival := range []bool{false, true} {
			t.Run(fmt.Sprintf("fault %d, rival %t", fault, rival), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					memory := storetest.NewMemory("3f9c2ab41d6e4a70")
					store := storetest.NewFaulty(memory)
					store.OnAppend = storetest.FailNth(1, fault)
					store.Before = func(c storetest.AppendCall) {
						if c.N != 2 {
							return
						}
						if rival {
							if _, err := open(memory).Update(t.Context(), take("rival", 2)); err != nil {
								t.Error(err)
							}
						}
						store.Deliver(t.Context())
					}
					j := open(store)
					if _, err := j.Update(t.Context(), take("a", 2)); err != nil {
						t.Fatal(err)
					}
					want := []string{"a"}
					if rival {
						want = []string{"a", "rival"}
					}
					got, err := j.Read(t.Context())
					if err != nil || !slices.Equal(slices.Sorted(slices.Values(got)), want) {
						t.Errorf("got %v, %v; want %v", got, err, want)
					}
				})
			})
		}
	}
}

// An error other than UnclearError promises that the event is not on record.
func TestUpdateReportsWhetherTheEventMayBeRecorded(t *testing.T) {
	for _, fault := range []storetest.Fault{storetest.Lost, storetest.DoneButFailed} {
		synctest.Test(t, func(t *testing.T) {
			memory := storetest.NewMemory("3f9c2ab41d6e4a70")
			store := storetest.NewFaulty(memory)
			store.OnAppend = func(storetest.AppendCall) storetest.Fault { return fault }
			j := open(store)
			var unclear *journal.UnclearError
			began := time.Now()
			if _, err := j.Update(t.Context(), take("a", 1)); !errors.As(err, &unclear) || strings.Contains(err.Error(), string(nonce)) {
				t.Errorf("without an answer: got %v, want an UnclearError without the nonce", err)
			}
			if took := time.Since(began); took > time.Minute {
				t.Errorf("it took %s", took)
			}
			store.Cut()
			if _, err := j.Update(t.Context(), take("b", 2)); err == nil || errors.As(err, &unclear) ||
				strings.Contains(err.Error(), string(nonce)) {
				t.Errorf("without reading: got %v, want another error without the nonce", err)
			}
			store.Heal()
			store.Change(func(f *storetest.Faulty) { f.OnAppend = nil })
			if got, err := j.Update(t.Context(), take("c", 2)); err != nil || got[len(got)-1] != "c" {
				t.Errorf("afterwards: got %v, %v", got, err)
			}
		})
	}
}

// Many writers at several instances, with all faults: no place is taken twice, and none too many.
func TestUpdateKeepsALimit(t *testing.T) {
	for seed := range uint64(30) {
		synctest.Test(t, func(t *testing.T) {
			const most = 7
			memory := storetest.NewMemory("3f9c2ab41d6e4a70")
			var mu sync.Mutex // guards what follows
			random, confirmed := rand.New(rand.NewPCG(seed, 0)), 0
			draw := func(n int) int { mu.Lock(); defer mu.Unlock(); return random.IntN(n) }
			var all sync.WaitGroup
			for instance := range 3 {
				store := storetest.NewFaulty(memory)
				store.OnAppend = func(storetest.AppendCall) storetest.Fault {
					return map[int]storetest.Fault{0: storetest.Lost, 1: storetest.DoneButFailed, 2: storetest.Late}[draw(8)]
				}
				store.Before = func(storetest.AppendCall) {
					_ = clocktest.Clock{}.Wait(t.Context(), time.Duration(draw(50))*time.Millisecond)
					if draw(3) == 0 {
						store.Deliver(t.Context())
					}
				}
				j := open(store)
				for i := range 5 {
					all.Go(func() {
						switch _, err := j.Update(t.Context(), take(fmt.Sprint(instance, "-", i), most)); {
						case err == nil:
							mu.Lock()
							confirmed++
							mu.Unlock()
						case !errors.Is(err, errFull):
							t.Error(err)
						}
					})
				}
			}
			all.Wait()
			if got, err := places().Load(t.Context(), memory); err != nil || len(got) != most || confirmed != most {
				t.Errorf("seed %d: %d on record, %d confirmed, want %d; %v", seed, len(got), confirmed, most, err)
			}
		})
	}
}

func TestUpdateRejectsEventsThatCantBeRead(t *testing.T) {
	memory := storetest.NewMemory("3f9c2ab41d6e4a70")
	j := open(memory)
	for range 2 {
		_, _ = j.Update(t.Context(), take("a", 9))
	}
	s := places()
	s.Check = func([]string, op.Record) error { return errFull }
	if _, err := journal.New(memory, clocktest.Clock{}, s).Update(t.Context(), take("b", 9)); !errors.Is(err, errFull) {
		t.Errorf("got %v, want that of Check", err)
	}
	wantPlaces(t, memory, "a")
}

func TestNewestLimitsTheFirstRead(t *testing.T) {
	memory := storetest.NewMemory("3f9c2ab41d6e4a70")
	s := places()
	s.Newest = 2
	for _, by := range []string{"a", "b", "c", "d"} {
		if _, err := journal.New(memory, clocktest.Clock{}, s).Update(t.Context(), take(by, 9)); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := s.Load(t.Context(), memory); err != nil || !slices.Equal(got, []string{"c", "d"}) {
		t.Errorf("got %v, %v", got, err)
	}
	wantPlaces(t, memory, "a", "b", "c", "d") // the chain is whole
}

func TestDamagedStream(t *testing.T) {
	for name, data := range map[string]any{"in another form": 1, "can't follow": "a"} {
		memory := storetest.NewMemory("3f9c2ab41d6e4a70")
		raw := places()
		raw.Fold = func(all []string, _ op.Record) ([]string, error) { return all, nil }
		for _, e := range []journal.Event{taken{"a"}, written{"by": data}} {
			_, err := journal.New(memory, clocktest.Clock{}, raw).Update(t.Context(), func([]string) (journal.Event, error) {
				return e, nil
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		var corrupt *op.CorruptStreamError
		got, err := open(memory).Read(t.Context())
		if !errors.As(err, &corrupt) || corrupt.Revision != 1 || strings.Contains(err.Error(), string(nonce)) ||
			!slices.Equal(got, []string{"a"}) {
			t.Errorf("%s: got %v, %v, want the state before, and a CorruptStreamError without the nonce", name, got, err)
		}
	}
}

func TestUpdateEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := open(storetest.NewMemory("3f9c2ab41d6e4a70"))
		release := make(chan struct{})
		go func() {
			_, _ = j.Update(t.Context(), func([]string) (journal.Event, error) { <-release; return nil, nil })
		}()
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := j.Read(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v", err)
		}
		close(release)
	})
}
