package gate_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

func withShellRule(only gate.Only, topics ...class.Topic) gate.PolicyDocument {
	doc := document()
	doc.WithoutApproval = []gate.PowerRule{{Classes: []op.Class{op.HostCall}, On: gate.On{Topics: topics}, Only: only}}
	return doc
}

func TestShellsPassOnlyWherePolicyListsThem(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		doc        gate.PolicyDocument
		pve1, pve2 bool
	}{
		"no rule":       {document(), false, false},
		"a role's rule": {documentWith(callRule(class.Shell)), false, false},
		"all nodes":     {withShellRule(gate.Only{}, class.Shell), true, true},
		"one node":      {withShellRule(gate.Only{Nodes: []string{"pve2"}}, class.Shell), false, true},
	} {
		p, err := gate.Compile(c.doc, 1)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if p.ShellPasses("pve1") != c.pve1 || p.ShellPasses("pve2") != c.pve2 || p.MayPass(op.HostCall) {
			t.Errorf("%s: got %t and %t, want %t and %t", name, p.ShellPasses("pve1"), p.ShellPasses("pve2"), c.pve1, c.pve2)
		}
	}
}

func TestNoOtherTopicPassesWithoutApproval(t *testing.T) {
	t.Parallel()
	for _, topic := range class.Topics() {
		if _, err := gate.Compile(withShellRule(gate.Only{}, topic), 1); (err == nil) != (topic == class.Shell) {
			t.Errorf("%s: got %v", topic, err)
		}
	}
	for want, doc := range map[string]gate.PolicyDocument{
		"on.topics: missing": withShellRule(gate.Only{}),
		"only.nodes":         withShellRule(gate.Only{Tags: []string{"test"}}, class.Shell),
	} {
		if _, err := gate.Compile(doc, 1); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestMissingTopics(t *testing.T) {
	t.Parallel()
	all := class.Topics()
	if got := documentWith(callRule(all[1:]...)).MissingTopics(); !slices.Equal(got, all[:1]) {
		t.Errorf("got %v, want %v", got, all[:1])
	}
}

func TestRulesForFilesAndShellsAreApart(t *testing.T) {
	t.Parallel()
	for _, topic := range []class.Topic{class.Shell, class.Files} {
		doc := withShellRule(gate.Only{Nodes: []string{"pve1"}}, topic)
		p, err := gate.Compile(doc, 1)
		if err != nil {
			t.Fatal(err)
		}

		isShell, rule := topic == class.Shell, doc.WithoutApproval[0]
		if p.ShellPasses("pve1") != isShell || p.FilesPass("pve1") == isShell || p.FilesPass("pve2") {
			t.Errorf("%s: shells pass: %t, files pass: %t", topic, p.ShellPasses("pve1"), p.FilesPass("pve1"))
		}
		if rule.IsForShells() != isShell || rule.StopsGuests() {
			t.Errorf("%s: it is for shells: %t, and for stops: %t", topic, rule.IsForShells(), rule.StopsGuests())
		}
	}
}

func TestFilesNeedsItsOwnRuleOutsideRoles(t *testing.T) {
	t.Parallel()
	for want, doc := range map[string]gate.PolicyDocument{
		"files needs a rule of its own": withShellRule(gate.Only{}, class.Shell, class.Files),
		"is only for without_approval":  documentWith(callRule(class.Files)),
	} {
		if _, err := gate.Compile(doc, 1); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	if slices.Contains(document().MissingTopics(), class.Files) {
		t.Error("files counts as a missing topic")
	}
}

func TestRuleForFilesIsAPowerOfItsOwn(t *testing.T) {
	t.Parallel()
	powers := func(topic class.Topic) gate.Powers {
		return gate.PowersOf(gate.Situation{Policy: must(gate.Compile(withShellRule(gate.Only{}, topic), 1)), Site: site, Now: now})
	}

	gained, _ := gate.Compare(powers(class.Shell), powers(class.Files))
	said := gained.Statements(now)
	if len(said) != 1 {
		t.Fatalf("got %+v, want one new power", said)
	}
	for _, sentence := range []string{said[0].Sentence, said[0].Brief} {
		if !strings.Contains(sentence, "delete ISO images") || !strings.Contains(sentence, "without approval") {
			t.Errorf("people read %q", sentence)
		}
	}
}
