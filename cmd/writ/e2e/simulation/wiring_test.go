package simulation_test

import (
	"go/ast"
	"go/parser"
	gotoken "go/token"
	"go/types"
	"slices"
	"testing"
)

// unwired says why the simulation's desk does without a member of request.Config that the service sets.
var unwired = map[string]string{
	"Repeats":    "there is no gateway, so no client has a record of calls; e2e/installations plays repeats",
	"Detacher":   "only the gateway detaches disks",
	"Rollbacks":  "they only correct answers, which e2e/installations compares with the host",
	"LateCalls":  "they only correct answers, and e2e/advice plays them with the watcher of tasks",
	"ReadMarks":  "no other installation marks guests",
	"Ended":      "it only spares lists from folding streams",
	"InBin":      "it only spares removals from reading the host",
	"MaxPause":   "processes doze to let days pass, which would count as outages",
	"CheckLists": "there are no views on a disk that could fill up",
	"UnfrozenAt": "a freeze is a switch here, without events or times",
	"FrozenAt":   "a freeze is a switch here, without events or times",
	"Go":         "the scheduler must know every goroutine, or a seed would have several histories",

	"AwaitRequests": "no view is built: the list of requests is always ready",

	"Pins":        "no backup job prunes here; TestPinsNeedNoPeopleAfterAFault plays pins under faults",
	"AllUpgraded": "only pins ask for it",

	"PerCaller":        "the default applies",
	"InAll":            "the default applies",
	"WaitingPerCaller": "the default applies",
}

// A missing dependency silently turns its check off, and the seeds would then test a weaker desk than users get.
func TestDeskIsWiredLikeTheService(t *testing.T) {
	ofService := deskMembers(t, "../../internal/service/requests.go")
	simulated := deskMembers(t, "desk_test.go")

	for _, member := range ofService {
		if !slices.Contains(simulated, member) && unwired[member] == "" {
			t.Errorf("the service sets %s: set it in desk_test.go, or give a reason in unwired", member)
		}
	}

	for member := range unwired {
		if slices.Contains(simulated, member) || !slices.Contains(ofService, member) {
			t.Errorf("remove %s from unwired", member)
		}
	}
}

// deskMembers returns the keys of a file's request.Config.
func deskMembers(t *testing.T, path string) (members []string) {
	t.Helper()
	file, err := parser.ParseFile(gotoken.NewFileSet(), path, nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}

	for node := range ast.Preorder(file) {
		if literal, ok := node.(*ast.CompositeLit); ok && literal.Type != nil && types.ExprString(literal.Type) == "request.Config" {
			for _, member := range literal.Elts {
				members = append(members, types.ExprString(member.(*ast.KeyValueExpr).Key))
			}
		}
	}

	if len(members) == 0 {
		t.Fatalf("%s has no request.Config", path)
	}
	return members
}
