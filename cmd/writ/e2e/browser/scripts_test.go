//go:build slow || long

package browser

import (
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/internal/golden"
)

const staticFolder = "../../../../adapters/webpage/static"

// jargon are the words that stay out of everyday pages. People request, approve, decline and keep.
var jargon = regexp.MustCompile(`(?i)\b(nonces?|quorate|fenc(e|es|ed)|epoch|withdr[ae]w\w*|void(s|ed)|taken out)\b`)

// This covers the texts that no other test gets to see.
func TestScriptsUseEverydayWords(t *testing.T) {
	comments, inserted, texts := regexp.MustCompile(`(?m)(^|\s)// .*`), regexp.MustCompile(`\$\{[^{}]*\}`), regexp.MustCompile("'[^'\n]*'|`[^`\n]*`")
	files := os.DirFS(staticFolder)
	own, _ := fs.Glob(files, "*.js") // fails only for a malformed pattern
	views, _ := fs.Glob(files, "views/*.js")
	for _, name := range append(slices.Concat(own, views), "order/frame.js") {
		script, err := fs.ReadFile(files, name)
		if err != nil {
			t.Fatal(err)
		}
		code := comments.ReplaceAllString(string(script), "")
		for inserted.MatchString(code) {
			code = inserted.ReplaceAllString(code, "x")
		}
		for _, text := range texts.FindAllString(code, -1) {
			forPeople := strings.Contains(text, " ") || (text[1] >= 'A' && text[1] <= 'Z')
			// which the page hides
			if forPeople && jargon.MatchString(text) && name != "rewordings.js" && text != "'the request was withdrawn'" {
				t.Errorf("%s is not in everyday words: %s", name, text)
			}
		}
	}
}

func TestPageRewordsAsNoticesDo(t *testing.T) {
	var script strings.Builder
	script.WriteString("// Phrases in the record, and their everyday wording. It is made of notice.Rewordings:\n// go test -tags slow ./cmd/writ/e2e/browser -run Rewords -update\n\nexport const rewordings = new Map([\n")
	for pair := range slices.Chunk(notice.Rewordings(), 2) {
		fmt.Fprintf(&script, "  [%q, %q],\n", pair[0], pair[1])
	}
	golden.Compare(t, staticFolder+"/rewordings.js", script.String()+"]);\n\nexport const beforeReason = /"+notice.BeforeReason+"/;\n")
}
