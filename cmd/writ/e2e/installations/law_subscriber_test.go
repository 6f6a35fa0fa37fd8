//go:build slow || long

package installations

import (
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
)

// Law 6 also holds for a subscriber. It only folds events, as the manual describes them, and must agree with the two core views.

// A foldedOp is what the subscriber knows about an op.
type foldedOp struct {
	state    string
	attempt  int
	keyless  bool
	obstacle obstacle

	obstacles  int // of all attempts
	obstacleAt time.Time
}

type obstacle struct{ Cause, Ends string }

func (o obstacle) needsPeople() bool { return o.Ends == "people" || o.Ends == "after-repair" }

func (o *foldedOp) apply(typ string, data []byte) {
	var e struct {
		obstacle

		Attempt int
		Keyless bool
		Effect  string
		At      time.Time
	}
	_ = json.Unmarshal(data, &e) // the audit judges damage

	states := map[string]string{
		"OpStarted": "started", "OpLaunching": "launching", "OpTaskRunning": "task-running",
		"OpSucceeded": "succeeded", "OpFailed": "failed", "OpVoided": "voided",
	}
	if state, changes := states[typ]; changes {
		o.state = state
	}

	switch {
	case typ == "OpStarted":
		o.attempt, o.keyless, o.obstacle = e.Attempt, e.Keyless, obstacle{}
	case typ == "OpFailed" && e.Effect == "none":
		o.state = "failed-clean"
	case typ == "ObstacleFound" && e.Attempt > 0:
		o.obstacles++
		o.obstacleAt = e.At
		if e.Attempt == o.attempt {
			o.obstacle = e.obstacle
		}
	}
}

// mayLack reports whether the limit on obstacles may still delay the leader's advice.
func (o *foldedOp) mayLack(advice obstacle) bool {
	isLimited := o.obstacles >= 8 && time.Since(o.obstacleAt) <= time.Hour+time.Minute
	return isLimited && (advice.Ends != "people" || o.obstacle.Ends == "people")
}

// foldOps returns false if the ledger can't be read.
func (w *world) foldOps() (map[string]*foldedOp, bool) {
	all := map[string]*foldedOp{}
	filter := eventstore.Filter{StreamPrefixes: []string{"op-", "obstacles-"}}
	for e, err := range w.at.Service.Store.ReadAll(w.T.Context(), eventstore.Cursor{}, filter) {
		if err != nil {
			return nil, false
		}

		_, nonce, _ := strings.Cut(string(e.Stream), "-")
		if all[nonce] == nil {
			all[nonce] = new(foldedOp)
		}
		all[nonce].apply(e.Type, e.Data)
	}
	return all, true
}

type coreView struct {
	CaughtUp bool `json:"caught_up"`
	Next     string
	Nonces   []listedOp
	Ops      []listedOp
}

type listedOp struct {
	Nonce, State  string
	Indeterminate bool
	Advice        struct {
		obstacle

		Why, Next string
		Since     time.Time
		Answers   []struct{ Refusal string }
	}
}

func statesOf(ops []listedOp) map[string]string {
	states := map[string]string{}
	for _, o := range ops {
		states[o.Nonce] = o.State
	}
	return states
}

// judgeSubscriber compares the fold with the leader's views, unless the ledger is growing.
func (w *world) judgeSubscriber() {
	ctx, store := w.T.Context(), w.at.Service.Store
	before, _ := store.Newest(ctx)

	var queue, applied coreView
	if !w.get(w.at, "/v1/recovery", &queue) || (len(queue.Ops) == 0 && w.isQuiet() && !w.isOver) {
		w.unrecorded = nil
		return
	}
	w.get(w.at, "/v1/applied?limit=500", &applied)
	folded, isRead := w.foldOps()
	if now, _ := store.Newest(ctx); !isRead || now != before || !queue.CaughtUp || !applied.CaughtUp || applied.Next != "" {
		return
	}

	inFlight, spent := map[string]string{}, map[string]string{}
	for nonce, o := range folded {
		switch o.state {
		case "started", "launching", "task-running":
			inFlight[nonce] = o.state
		case "succeeded", "failed", "voided":
			if !o.keyless {
				spent[nonce] = o.state
			}
		}
	}
	if got := statesOf(applied.Nonces); !maps.Equal(got, spent) {
		w.breach("law 6, subscriber", "the applied keys are %v, and a subscriber has %v", got, spent)
	}
	if got := statesOf(queue.Ops); !maps.Equal(got, inFlight) {
		w.breach("law 6, subscriber", "the recovery queue has %v, and a subscriber %v", got, inFlight)
		return
	}

	w.judgeObstacles(queue.Ops, folded)
}

// judgeObstacles leaves the leader half a minute to record new advice.
func (w *world) judgeObstacles(queue []listedOp, folded map[string]*foldedOp) {
	unrecorded := map[string]time.Time{}
	for _, listed := range queue {
		o, advice := folded[listed.Nonce], listed.Advice.obstacle
		isDue := advice.Cause != "unchecked" && (advice.needsPeople() || o.obstacle != obstacle{})
		if !isDue || advice == o.obstacle || o.mayLack(advice) {
			continue
		}

		key := fmt.Sprint(listed.Nonce, advice, w.interruptions)
		since, wasSeen := w.unrecorded[key]
		if !wasSeen {
			since = time.Now()
		}
		if unrecorded[key] = since; time.Since(since) > 30*time.Second {
			w.breach("law 6, subscriber", "of op %.8s, the leader says %v, and the record %v", listed.Nonce, advice, o.obstacle)
		}
	}
	w.unrecorded = unrecorded
}

func TestEveryReaderLearnsThatAnOpNeedsPeople(t *testing.T) {
	inOwnProcess(t, 2, func(w *world) {
		w.setUndo(0)
		w.pass(time.Minute)
		o := w.signDestroy(w.guests[0])
		w.inject(cluster.Fault{Kind: cluster.TaskKill, TaskType: "qmdestroy", VMID: o.guest.VMID, Stage: "check"})
		w.execute(alice, "submit", o.file)
		began := time.Now()
		for range 3 {
			clocktest.Pass(time.Minute)
			w.judgeSubscriber()
		}
		w.wantNoBreach()

		var leaders, standbys, earlier coreView
		w.get(w.at, "/v1/recovery", &leaders)
		w.get(w.other(), "/v1/recovery", &standbys)
		w.ask(&earlier, "recovery ls --as-of", began.Add(time.Minute).Format(time.RFC3339))
		if len(leaders.Ops) != 1 || !leaders.Ops[0].Advice.needsPeople() {
			w.T.Fatalf("the leader has %+v", leaders)
		}

		want := leaders.Ops[0]
		for reader, view := range map[string]coreView{"a standby": standbys, "the past": earlier} {
			got := view.Ops[0]
			if a := got.Advice; a.obstacle != want.Advice.obstacle || a.Why != want.Advice.Why || a.Next != want.Advice.Next || !got.Indeterminate {
				w.T.Errorf("%s says %+v, and the leader %+v", reader, got, want)
			}
			if got.Advice.Since.Sub(began).Abs() > 10*time.Second {
				w.T.Errorf("%s: got the time %s, want about %s", reader, got.Advice.Since, began)
			}
			for _, answer := range got.Advice.Answers {
				if answer.Refusal == "" {
					w.T.Errorf("%s offers an answer: %+v", reader, got.Advice)
				}
			}
		}

		var atStandby struct {
			NeedsPeople bool `json:"needs_people"`
		}
		if w.get(w.other(), "/v1/orders/"+want.Nonce, &atStandby); !atStandby.NeedsPeople {
			w.T.Error("the standby's status doesn't say that the order needs people")
		}

		export := w.newFile("export")
		w.mustRun("audit export --out", export)
		w.wantOutput(0, "needs people to settle it: "+want.Advice.Why, "audit why", want.Nonce[:8], "--export", export)
		if said := w.execute(alice, "status", want.Nonce[:8], "--export", export).text; !strings.Contains(said, "known since") {
			w.T.Errorf("the export's status lacks the advice:\n%s", said)
		}
	})
}
