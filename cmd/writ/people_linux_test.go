package main

import (
	"net/http"
	"strings"
	"testing"

	"github.com/writ-pve/writ/internal/slowtest"
)

func TestPeopleAreAskedOnTerminal(t *testing.T) {
	slowtest.OnlyInCI(t)
	m := newTeam(t)
	phone, _ := m.invite("alice")
	before := read(t, m.conf.Policy.Path)
	later := func() question { return question{"Number on the page", []string{"later"}} }
	for _, c := range []struct {
		line      string
		questions []question
		code      int
		says      string
	}{
		{"invite alice", []question{{"Retire the old passkey", []string{"yes"}}, later()}, 0, "--number NUMBER --retire-old yes"},
		{"invite ben", []question{{"Must a second person", []string{"yes"}}, {"May ben approve", []string{""}}, later()}, 0, "their page hides that button"},
		{"invite ben", []question{{"Must a second person", []string{"yes"}}, {"May ben approve", []string{"yes"}}, later()}, 0, "yes --destroy-now yes"},
		{"invite ben", []question{{"Must a second person", []string{""}}, {"May ben approve", nil}, later()}, 0, "The policy is unchanged"},
		{"people remove alice", []question{{"Change it?", []string{""}}}, 1, "Nothing was changed"},
	} {
		screen, code := runAtTerminal(t, writCommand(t, strings.Fields(c.line)...), c.questions)
		if code != c.code || !strings.Contains(screen, c.says) || len(c.questions[0].answers) > 0 {
			t.Errorf("writ %s: exit code %d, want %d and %q:\n%s", c.line, code, c.code, c.says, screen)
		}
	}
	if read(t, m.conf.Policy.Path) != before {
		t.Errorf("the policy has changed:\n%s", read(t, m.conf.Policy.Path))
	}
	phone.signsIn(http.StatusOK)
}
