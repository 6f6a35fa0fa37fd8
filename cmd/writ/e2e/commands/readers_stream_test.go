//go:build slow || long

package commands_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/record"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/slowtest"
)

// All three ops have failed without an effect, so their callers could run them again.
func TestReaderCannotRepeatAnOpWithItsDocument(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		o := newOffice(t)
		o.Start()
		const byFile, inBatch, underStandingOrder = 110, 111, 112
		o.addGuests(byFile, inBatch, underStandingOrder)
		for _, vmid := range []int{byFile, inBatch, underStandingOrder} {
			o.failOnce(vmid)
		}
		live := o.subscribe("")

		file, _ := o.signFile(byFile)
		o.submitAs("runner", byFile, file)
		o.approveTogether(o.askToDestroy(inBatch), o.askToDestroy(105))
		o.Allow(signedop.On{VMIDs: []string{fmt.Sprint(underStandingOrder)}}, signedop.Only{}, 5, op.GuestDestroy)
		o.remove(unnamedTool, underStandingOrder)
		clocktest.Pass(time.Minute)

		var repeated []int
		for _, e := range decodeLines[record.LedgerEvent](t, o.subscribe("types=OpStarted"), "data: ") {
			var started op.Started
			if op.Unmarshal(e.Data, &started) != nil || started.Target.Owner() == 105 {
				continue
			}
			if len(started.Envelope) > 0 {
				t.Errorf("a reader gets the envelope for %s", started.Target)
			}
			o.wantDocumentRefused(started.Intent, e.Document)
			repeated = append(repeated, started.Target.Owner())
		}

		clocktest.Pass(time.Minute)
		if attempts := strings.Count(live.String(), `"type":"OpStarted"`); len(repeated) != 3 || attempts != 4 {
			t.Errorf("tried to repeat the ops on %v, and got %d attempts; want three ops, and four attempts", repeated, attempts)
		}
		o.submitAs("runner", byFile, file)
		if _, exists := o.Sim.Guest(byFile); exists {
			t.Error("the whole writ doesn't run either, so this test proves nothing")
		}
	})
}

// wantDocumentRefused submits a document without signatures, in both forms.
func (o office) wantDocumentRefused(in op.Intent, document []byte) {
	bare, err := signedop.Assemble(document)
	sitetest.NoError(o.T, err)

	for form, submit := range map[string]func() (int, string){
		"as a file": func() (int, string) { return o.postFile(bare) },
		"in JSON":   func() (int, string) { return o.postJSON("/v1/ops", map[string]any{"intent": in, "envelope": bare}) },
	} {
		if status, answer := submit(); status != http.StatusForbidden || !strings.Contains(answer, `"reason":"unsigned"`) {
			o.T.Errorf("%s, %s: got %d: %s", in.Target, form, status, answer)
		}
	}
}

func TestClientAndTailHaveTheDocument(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		o := newOffice(t)
		o.Start()
		file, _ := o.signFile(105)
		o.failOnce(105) // so the envelope stays withheld
		o.submitAs("runner", 105, file)

		run(o.World, "events tail --json --types OpStarted", 0, `"requested_by":"control-plane"`)
		c := &client.Client{URL: o.Service.URL, HTTP: http.DefaultClient}
		for e, err := range c.Events(t.Context(), client.EventQuery{Types: []string{op.TypeStarted}}) {
			sitetest.NoError(t, err)
			if started, ok := e.Value.(*op.Started); !ok || op.DigestOf(e.Document) != started.PayloadSHA256 {
				t.Errorf("got %+v, want the signed bytes", e)
			}
			break
		}
	})
}

// coreViews are the applied keys and the recovery queue, as the example prints them.
type coreViews struct {
	Applied, Ops map[string]string
	NeedsPeople  map[string]string `json:"needs_people"`
	Fenced       []string
}

func (o office) coreViews() coreViews {
	v := coreViews{Applied: map[string]string{}, Ops: map[string]string{}, NeedsPeople: map[string]string{}, Fenced: []string{}}
	for _, spent := range get[ops.AppliedList](o.World, "/v1/applied").Nonces {
		v.Applied[spent.Nonce] = spent.State
	}

	queue := get[ops.Recovery](o.World, "/v1/recovery")
	for _, item := range queue.Ops {
		v.Ops[item.Nonce] = item.State
		if item.Advice.NeedsPeople() {
			v.NeedsPeople[item.Nonce] = string(item.Advice.Cause)
		}
	}
	for _, guest := range queue.Fenced {
		v.Fenced = append(v.Fenced, guest.Nonce)
	}
	return v
}

func TestExampleRebuildsTheCoreViewsFromTheStream(t *testing.T) {
	node := slowtest.Program(t, "node")
	type moment struct {
		name, stream string
		want         coreViews
	}
	var moments []moment

	bubbletest.Run(t, func(t *testing.T) {
		o := newOffice(t)
		o.Start()
		o.addGuests(110, 111, 112, 113, 114, 200)
		live := o.subscribe("streams=op-,obstacles-")
		// note also checks that the scene has reached the state that its name says.
		note := func(name string, applied, inFlight, fenced int) {
			clocktest.Pass(5 * time.Second)
			v := o.coreViews()
			if len(v.Applied) != applied || len(v.Ops) != inFlight || len(v.Fenced) != fenced {
				t.Errorf("%s: the service has %+v", name, v)
			}
			moments = append(moments, moment{name, live.String(), v})
		}

		o.askToDestroy(200)
		note("an op without a signature", 0, 0, 0)

		file, _ := o.signFile(110)
		o.failOnce(110)
		o.submitAs("runner", 110, file)
		note("a failure without an effect", 0, 0, 0)
		o.submitAs("runner", 110, file)
		note("a retry", 1, 0, 0)

		file, _ = o.signFile(111)
		o.inject(cluster.Fault{Kind: cluster.FaultCut, Method: "DELETE", Path: "/nodes/pve1/qemu/111"})
		o.submitAs("runner", 111, file)
		clocktest.Pass(90 * time.Second)
		note("a fence", 1, 0, 1)
		clocktest.Pass(10 * time.Minute)
		note("a lifted fence", 1, 0, 0)

		file, n := o.signFile(112)
		held := o.inject(cluster.Fault{Kind: cluster.TaskHold, Stage: "start", VMID: 112})
		o.inject(cluster.Fault{Kind: cluster.TaskFail, Stage: cluster.StageLock, VMID: 112, Text: "can't lock file"})
		o.submitAs("runner", 112, file)
		voidAs(o.World, "phone", n)
		note("a late no", 1, 1, 0)
		held.Release()
		clocktest.Pass(time.Minute)
		note("the void after a late no", 2, 0, 0)
		wantOutcome(o.World, n, "declined")

		done, unknown := o.loseTask(113), o.loseTask(114)
		note("unknown outcomes", 2, 2, 0)
		if need := o.coreViews().NeedsPeople; len(need) != 2 {
			t.Errorf("got %v, want both ops to need people", need)
		}
		o.settle(done, signedop.VerdictSucceeded, op.EffectDone)
		o.settle(unknown, signedop.VerdictFailed, op.EffectUnknown)
		note("settlements", 4, 0, 0)
	})

	for _, m := range moments {
		example := exec.CommandContext(t.Context(), node, "../../../../docs/examples/views-node/views.mjs")
		example.Stdin, example.Stderr = strings.NewReader(m.stream), t.Output()
		printed, err := example.Output()
		sitetest.NoError(t, err)

		var got coreViews
		lines := slices.Collect(strings.Lines(string(printed)))
		sitetest.NoError(t, json.Unmarshal([]byte(lines[len(lines)-1]), &got))
		if !reflect.DeepEqual(got, m.want) {
			t.Errorf("%s: the example has %+v, and the service %+v", m.name, got, m.want)
		}
	}
}
