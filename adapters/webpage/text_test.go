package webpage

import (
	"io/fs"
	"regexp"
	"testing"
)

// markup matches every API that makes a browser parse a string as markup, script or style. The page
// shows untrusted names and reasons, which must stay text.
var markup = regexp.MustCompile(`(?i)innerHTML|outerHTML|insertAdjacentHTML|setHTML|parseHTML|srcdoc|document\.write|DOMParser|createContextualFragment|` +
	`\beval\b|new Function|cssText|<style|\bstyle=|\son[a-z]+="|javascript:`)

func TestNoTextBecomesMarkup(t *testing.T) {
	err := fs.WalkDir(static, "static", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := fs.ReadFile(static, name)
		if found := markup.Find(content); found != nil {
			t.Errorf("%s uses %s: make elements with element(), of which every string is text", name, found)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, bad := range []string{`place.innerHTML = reason`, `<p style="color: red">`, `<a onclick="go()">`, `eval(text)`} {
		if !markup.MatchString(bad) {
			t.Errorf("not found: %s", bad)
		}
	}
}
