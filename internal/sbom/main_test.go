//go:build slow || long

package main

import (
	"encoding/json"
	"os"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"
)

// What SPDX 2.3 asks of a document, and scanners of a part, looked at in the list for this very
// test program.
func TestTheListIsSPDX(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	made, err := describe([]string{self, self}, "1.2.3", "2026-12-22T05:42:32Z")
	if err != nil {
		t.Fatal(err)
	}
	text, err := json.Marshal(made)
	if err != nil {
		t.Fatal(err)
	}
	var d document
	if err := json.Unmarshal(text, &d); err != nil {
		t.Fatal(err)
	}
	if d.SPDXVersion != "SPDX-2.3" || d.DataLicense != "CC0-1.0" || d.SPDXID != "SPDXRef-DOCUMENT" ||
		strings.Contains(d.DocumentNamespace, "#") || !strings.HasPrefix(d.DocumentNamespace, "https://") {
		t.Errorf("the document calls itself %+v", d)
	}
	if _, err := time.Parse("2006-01-02T15:04:05Z", d.CreationInfo.Created); err != nil {
		t.Error(err)
	}
	ids, id := map[string]string{d.SPDXID: "the document"}, regexp.MustCompile(`^SPDXRef-[a-zA-Z0-9.-]+$`)
	for _, p := range d.Packages {
		if other, twice := ids[p.SPDXID]; twice || !id.MatchString(p.SPDXID) {
			t.Errorf("%s has the id %s, as %q", p.Name, p.SPDXID, other)
		}
		ids[p.SPDXID] = p.Name
		if p.Name == "" || p.DownloadLocation == "" || len(p.ExternalRefs) != 1 ||
			!strings.HasPrefix(p.ExternalRefs[0].Locator, "pkg:golang/") {
			t.Errorf("incomplete description of a package: %+v", p)
		}
	}
	standard := "pkg:golang/stdlib@" + strings.TrimPrefix(runtime.Version(), "go")
	if !strings.Contains(string(text), `"`+standard+`"`) {
		t.Errorf("the list lacks %s", standard)
	}
	if len(d.Relationships) != len(d.Packages) || len(d.Packages) < 2 {
		t.Errorf("%d parts, %d relationships", len(d.Packages), len(d.Relationships))
	}
	for _, r := range d.Relationships {
		if ids[r.Element] == "" || ids[r.Related] == "" {
			t.Errorf("%s %s %s: one of them is not in the list", r.Element, r.Type, r.Related)
		}
	}
}
