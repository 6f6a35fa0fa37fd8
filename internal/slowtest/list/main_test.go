package main

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestListSelectsEveryTestThatAsksForItsLevel(t *testing.T) {
	module := fstest.MapFS{}
	for file, text := range map[string]string{
		"rigtest/rig.go": `package rigtest
			func New() *Rig { return nil }
			func (*Rig) Play() { slowtest.Wanted() }
			func Plain() {}`,
		"a/a_test.go": `package a
			var cases = func() { w.more() }
			func (world) more() { slowtest.Wanted() }
			func TestDirect() { slowtest.OnlyInCI(t) }
			func TestByVariable() { cases() }
			func TestBySupport() { rigtest.New().Play() }
			func TestQuick() { rigtest.Plain() }`,
		"b/b_test.go": "package b\nfunc TestMain() { slowtest.Wanted() }\nfunc TestElsewhere() { cases() }",
		"c/c_test.go": "//go:build browser\n\npackage c\nfunc TestTagged() {}",
	} {
		module[file] = &fstest.MapFile{Data: []byte(text)}
	}
	const want = "./a ./c -run=^(TestBySupport|TestByVariable|TestDirect|TestTagged)$"
	if got, err := arguments(module); err != nil || strings.Join(got, " ") != want {
		t.Errorf("got %q, %v; want %s", got, err, want)
	}
}
