package audit_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/audit"
)

// verifyWithOneAndMany returns the report of many workers. One worker must give the same, and observe the same events.
func verifyWithOneAndMany(t testing.TB, l audit.Ledger) *audit.Report {
	t.Helper()
	run := func(workers int) (*audit.Report, string) {
		var all bytes.Buffer
		r := verify(t, l, audit.Options{Workers: workers, Observe: func(o audit.Observed) {
			fmt.Fprintln(&all, o.Event.Position, o.Number, o.Op != nil, o.Writ != nil)
		}})
		report, err := r.JSON()
		if err != nil {
			t.Fatal(err)
		}
		return r, string(report) + "\n" + all.String()
	}
	_, want := run(1)
	r, got := run(5)
	if got != want {
		t.Errorf("five workers:\n%s\none worker:\n%s", got, want)
	}
	return r
}

// Workers guess the keys from the newest policy. Here that guess is wrong in both directions, in a ledger of several chunks.
func TestFindingsDoNotDependOnWorkers(t *testing.T) {
	r := wholeRecord(t)
	withoutBob := policyDocument("100-199")
	withoutBob.People["bob"] = enrolled("mallory")
	for round, policy := range []gate.PolicyDocument{policyDocument("100-199"), withoutBob, policyDocument("100-199")} {
		for i := range 2 {
			s := r.story(fmt.Sprint("early ", round, i), 120)
			started := s.started()
			r.load(policy)
			s.put(started) // decided by the policy before
		}
		for i := range 35 {
			r.story(fmt.Sprint("op ", round, i), 120).done()
		}
	}
	for seed := range uint64(2) {
		random := rand.New(rand.NewPCG(seed, 0))
		l := list(r.events())
		for range 20 {
			l = damageAnyOp(t, l, random)
		}
		report := verifyWithOneAndMany(t, unreadable{l, l[len(l)/2].Position})
		if len(report.FindingsByKind) < 4 || report.Counts.Claims < 30 {
			t.Errorf("seed %d: got %v and %d confirmed claims, want many of both", seed, report.FindingsByKind, report.Counts.Claims)
		}
	}
}

func damageAnyOp(t *testing.T, l list, random *rand.Rand) list {
	t.Helper()
	i := random.IntN(len(l))
	e := &l[i]
	if _, ofOp := op.NonceOfStream(string(e.Stream)); !ofOp {
		return l
	}
	switch random.IntN(4) {
	case 0:
		return slices.Delete(l, i, i+1)
	case 1:
		e.Data = e.Data[:len(e.Data)/2]
	case 2:
		e.Data = e.Data[:len(e.Data)/2]
		l.reseal(t, string(e.Stream))
	default:
		e.Data = bytes.ReplaceAll(e.Data, []byte(`"pve1"`), []byte(`"pve2"`))
		l.reseal(t, string(e.Stream))
	}
	return l
}

func TestReadingWaitsForTheChecks(t *testing.T) {
	for _, tt := range []struct{ size, most int }{{size: 1, most: 2000}, {size: 500 << 10, most: 20}} {
		synctest.Test(t, func(t *testing.T) {
			data, read := make([]byte, tt.size), 0
			src := generated(func(yield func(eventstore.Recorded, error) bool) {
				for read < 2*tt.most {
					read++
					if !yield(eventstore.Recorded{Stream: "foreign", Position: eventstore.Position(read), Data: data}, nil) {
						return
					}
				}
			})
			_, err := audit.Verify(t.Context(), src, audit.Options{Workers: 2, Observe: func(o audit.Observed) {
				if o.Event.Position != 1 {
					return
				}
				synctest.Wait()
				if read < 4 || read > tt.most {
					t.Errorf("events of %d bytes: %d were read during the first check, want 4 to %d", tt.size, read, tt.most)
				}
			}})
			if err != nil {
				t.Fatal(err)
			}
		})
	}
}
