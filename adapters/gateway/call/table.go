package call

import (
	"fmt"
	"strings"
	"sync"
)

// A rule judges the calls of one row.
type rule func(matched) Verdict

// matched is a call with its row, and the values of the row's placeholders.
type matched struct {
	Call
	row   Row
	named map[string]string
	// checkedValues are parameters that a rule has found to hold no secret, although other calls have secrets of that name.
	checkedValues []string
}

// table returns the table, which has a row for each write of Proxmox VE 8 and 9. Most commands don't need it.
var (
	table      = sync.OnceValue(func() *tree { return newTree(tableParts) })
	tableParts = []map[string]rule{guestRows, storageRows, nodeRows, clusterRows, accessRows}
)

// tree finds the row of a path part by part, as the host does. Each part is either one of some words or a placeholder.
type tree struct {
	words map[string]*tree
	name  string // of the placeholder; empty if there are words
	named *tree
	rules map[string]rule // by method
	row   string
}

// takesRest are the placeholders that match the rest of the path, with its slashes.
var takesRest = map[string]bool{"volume": true, "cidr": true}

func newTree(parts []map[string]rule) *tree {
	root := &tree{}
	for _, part := range parts {
		for key, judge := range part {
			method, path, _ := strings.Cut(key, " ")
			t := root
			for word := range strings.SplitSeq(path[1:], "/") {
				t = t.child(word)
			}
			if t.rules == nil {
				t.rules = map[string]rule{}
			}
			if _, twice := t.rules[method]; twice {
				panic("call: internal error: two rows for " + key)
			}
			t.rules[method], t.row = judge, path
		}
	}
	return root
}

func (t *tree) child(word string) *tree {
	if name, ok := strings.CutPrefix(word, "{"); ok {
		name = strings.TrimSuffix(name, "}")
		hasOtherName := t.name != "" && t.name != name
		if t.words != nil || hasOtherName {
			panic(fmt.Sprintf("call: internal error: {%s} conflicts with another row", name))
		}
		if t.named == nil {
			t.name, t.named = name, &tree{}
		}
		return t.named
	}
	if t.name != "" {
		panic(fmt.Sprintf("call: internal error: %s conflicts with {%s}", word, t.name))
	}
	if t.words == nil {
		t.words = map[string]*tree{}
	}
	if t.words[word] == nil {
		t.words[word] = &tree{}
	}
	return t.words[word]
}

// find returns the rule for a call, or false if the table has none.
func (t *tree) find(c Call) (rule, matched, bool) {
	m := matched{Call: c, named: map[string]string{}}
	parts := strings.Split(strings.TrimPrefix(c.Path, "/"), "/")
	for i, part := range parts {
		if t.name != "" {
			if takesRest[t.name] {
				m.named[t.name] = strings.Join(parts[i:], "/")
				t = t.named
				break
			}
			m.named[t.name] = part
			t = t.named
			continue
		}
		if t = t.words[part]; t == nil {
			return nil, matched{}, false
		}
	}
	judge, known := t.rules[c.Method]
	m.row = Row{Method: c.Method, Path: t.row}
	return judge, m, known
}
