//go:build slow || long

package commands

import (
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
)

func TestPeopleAreAskedOnTerminal(t *testing.T) {
	m := newTeam(t)
	phone, _ := invite(m, "alice")
	before := read(t, m.Conf.Policy.Path) + "without_approval: [{classes: [host-call], on: {topics: [shell]}}]\n"
	must(t, os.WriteFile(m.Conf.Policy.Path, []byte(before), 0o600))
	reloadPolicy(m)
	second := func(answer string) question { return question{"Must a second person", []string{answer}} }
	shell := func(answers ...string) question { return question{"Does a shell on a node need approval", answers} }
	later := func() question { return question{"Number on the page", []string{"later"}} }
	for _, c := range []struct {
		line      string
		questions []question
		code      int
		says      string
	}{
		{"invite alice", []question{{"Retire the old passkey", []string{"yes"}}, later()}, 0, "--number NUMBER --retire-old yes"},
		{"invite ben", []question{second("yes"), shell(""), {"May ben approve", []string{""}}, later()}, 0, "their page hides that button"},
		{
			"invite ben",
			[]question{second("yes"), shell("no"), {"May ben approve", []string{"yes"}}, later()},
			0, "yes --destroy-now yes --approve-shell no",
		},
		{"invite ben", []question{second(""), shell(), {"May ben approve", nil}, later()}, 0, "The policy is unchanged"},
		{"people remove alice", []question{{"Change it?", []string{""}}}, 1, "Nothing was changed"},
	} {
		screen, code := runAtTerminal(t, writCommand(t, writtest.Words(c.line)...), c.questions)
		if code != c.code || !strings.Contains(screen, c.says) || len(c.questions[0].answers) > 0 {
			t.Errorf("writ %s: exit code %d, want %d and %q:\n%s", c.line, code, c.code, c.says, screen)
		}
	}
	if read(t, m.Conf.Policy.Path) != before {
		t.Errorf("the policy has changed:\n%s", read(t, m.Conf.Policy.Path))
	}
	phone.signsIn(http.StatusOK)
}

func TestPolicyChangesAskOnlyTheirOwnQuestions(t *testing.T) {
	m := newTeam(t)
	invite(m, "ben --second-person yes")
	editPolicyFile(m, "undo: 14d", "undo: 1d")
	key, _ := newKeyPair(t)
	wantRun(m, "request 105 --reason retired", 0)
	yes := func(text string) question { return question{text, []string{"y"}} }
	for _, c := range []struct {
		line      string
		questions []question
		code      int
	}{
		{"people add-key ben " + key + ".pub", []question{{"Put the file's other edits", []string{""}}}, 1},
		{"people add-key ben " + key + ".pub", []question{yes("Put the file's other edits"), yes("Change it?")}, 0},
		{"approve 105 --yes --key " + key, nil, 0},
		{"setup --recycle-bin 60d", []question{{"Request them again", []string{""}}, yes("Change it?")}, 0},
		{"people remove ben", []question{{"Must a second person still approve", []string{"no"}}, yes("Change it?")}, 0},
	} {
		if screen, code := runAtTerminal(t, writCommand(t, writtest.Words(c.line)...), c.questions); code != c.code ||
			slices.ContainsFunc(c.questions, func(q question) bool { return len(q.answers) > 0 }) {
			t.Fatalf("writ %s: exit code %d, want %d:\n%s", c.line, code, c.code, screen)
		}
	}
	if role := policyInForce(m).Roles["operator"]; !role.RequesterCounts || role.Allow[0].Undo != "60d" {
		t.Errorf("got %+v", role)
	}
}
