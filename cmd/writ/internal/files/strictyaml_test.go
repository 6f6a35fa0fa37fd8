//go:build slow || long

package files

import (
	"strings"
	"testing"
	"time"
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

func TestParseRejectsValuesThatDoNotFitTheirType(t *testing.T) {
	var p struct {
		Count *int           `yaml:"count"`
		Share float64        `yaml:"share"`
		Open  bool           `yaml:"open"`
		List  []int          `yaml:"list"`
		Names map[string]int `yaml:"names"`
		Since time.Time      `yaml:"since"`
	}
	for text, want := range map[string]string{
		"~":                      "p:1: the file: empty",
		"[1]":                    "p:1: the file: one value is required",
		"count: &a 1":            "p:1: count: anchors and aliases are not allowed (write the value out)",
		"count:":                 "p:1: count: empty (give a value, or remove the key)",
		"count: [1]":             "p:1: count: one value is required",
		"count: 010":             "p:1: count: numbers are decimal",
		"share: half":            "p:1: share: a number such as 0.5 is required",
		"share: 0x1":             "p:1: share: numbers are decimal",
		"open: 1":                "p:1: open: true or false is required",
		"list: 1":                "p:1: list: a list is required (write [1])",
		"list: [1, x]":           "p:1: list[1]: a whole number is required",
		"names: x":               "p:1: names: keys are required",
		"names: {a: x}":          "p:1: names.a: a whole number is required",
		"names:\n  a: 1\n  ~: 2": "p:3: names: a key must be a plain name",
		"since: x":               "p:1: since: parsing time",
	} {
		if _, err := ParseYAML("p", []byte(text), &p); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}
