package period

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/op"
)

func TestPageExplainsEachNewKeyOnce(t *testing.T) {
	var r Report
	for _, person := range []string{"carol", "dave", "carol"} {
		x := newKey{tenure: &tenure{Signer: op.Signer{Person: person}}}.exception("approved")
		x.Title = "Destroy"
		r.Exceptions = append(r.Exceptions, x)
	}
	p, err := newPage(&r, Origin{})
	if err != nil {
		t.Fatal(err)
	}
	g := p.Groups[0]
	if html := string(g.HTML); g.Count != 3 || strings.Count(html, "Destroy") != 3 || strings.Count(html, "A key was added") != 2 {
		t.Errorf("got %+v, want three operations in two cards", g)
	}
}
