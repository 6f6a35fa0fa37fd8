package files

import (
	"strings"
	"testing"
)

func TestLineOf(t *testing.T) {
	var p struct {
		Roles map[string]struct {
			Holders []string `yaml:"holders"`
			Allow   []struct {
				On struct {
					VMIDs []string `yaml:"vmids"`
				} `yaml:"on"`
			} `yaml:"allow"`
		} `yaml:"roles"`
	}
	y, err := ParseYAML("p",
		[]byte("roles:\n  a:\n    holders:\n      - x\n      - y\n  a.b:\n    allow:\n      - on:\n          vmids: [1]\n      - on: {vmids: [2,\n        3]}\n"),
		&p)
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]int{
		"": 0, "roles": 1, "roles.a": 2, "roles.a.holders": 3, "roles.a.holders[1]": 5, "roles.a.holders[9]": 3, "roles.a.quorum": 2,
		"roles.a.b.allow[0].on.vmids[0]": 9, "roles.a.b.allow[1].on.vmids[1]": 11,
		"roles.a.b": 6, "roles.a.b.allow[1]": 10, "people": 0, "roles[": 1,
	} {
		if got := y.LineOf(path); got != want {
			t.Errorf("line of %q: %d, want %d", path, got, want)
		}
	}
}

func TestParseExplainsSyntaxErrors(t *testing.T) {
	var p struct {
		Name string `yaml:"name"`
	}
	for text, want := range map[string]string{
		"```yaml\nname: x\n```\n":     "p:1: this line belongs to the page that the text was copied from (remove it)",
		"name: x\n```\n":              "p:2: this line belongs",
		"name: x\n\tname: y\n":        "p:2: a tab where YAML wants spaces (indent with two spaces)",
		"a-secret\nin two lines\n":    "p:1: the file holds plain text instead of keys and values (is this the right file?)",
		"name: x\nundo:14d\nage: 1\n": "p:3: a key without a value, here or on a line above (write a space after each colon, as in key: value)",
		"name: x\n  undo: 14d\n":      "p:2: this line doesn't fit the lines above (indent keys of the same level equally",
		"name: it: is\n":              "p:1: this line doesn't fit the lines above",
	} {
		if _, err := ParseYAML("p", []byte(text), &p); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}
