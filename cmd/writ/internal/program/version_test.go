//go:build slow || long

package program

import (
	"bytes"
	"encoding/json"
	"os"
	"regexp"
	"runtime/debug"
	"strings"
	"testing"
)

func TestVersionNamesCommit(t *testing.T) {
	const hash = "0e5b9a56f3c1d2e4a5b6c7d8e9f0011223344556"
	const tagged = "1.2.3 " + hash + " 2026-12-23T02:53:25+01:00\n"
	of := func(version string, settings ...debug.BuildSetting) *debug.BuildInfo {
		return &debug.BuildInfo{Main: debug.Module{Version: version}, Settings: settings}
	}
	clone := []debug.BuildSetting{
		{Key: "vcs.revision", Value: "abc"}, {Key: "vcs.time", Value: "2026-12-24T00:00:00Z"}, {Key: "vcs.modified", Value: "true"},
	}
	for name, c := range map[string]struct {
		number string
		info   *debug.BuildInfo
		want   versionInfo
	}{
		"go install of a release": {
			tagged, of("v1.2.3"), versionInfo{Version: "1.2.3", Commit: hash, Date: "2026-12-23T01:53:25Z"},
		},
		"go install of a branch": {
			"1.2.3\n", of("v0.0.0-20261223015325-0e5b9a56f3c1"),
			versionInfo{Version: "1.2.3", Commit: "0e5b9a56f3c1", Date: "2026-12-23T01:53:25Z"},
		},
		"go install of a commit after a release": {
			tagged, of("v1.2.4-0.20261223015325-0e5b9a56f3c1"),
			versionInfo{Version: "1.2.3", Commit: "0e5b9a56f3c1", Date: "2026-12-23T01:53:25Z"},
		},
		"a clone with changes": {
			tagged, of("v1.2.3+dirty", clone...),
			versionInfo{Version: "1.2.3", Commit: "abc", Date: "2026-12-24T00:00:00Z", Modified: true},
		},
		"files without a repository": {"1.2.3\n", of("(devel)"), versionInfo{Version: "1.2.3"}},
	} {
		if got := (Build{Number: c.number}).identify(c.info); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestVersion(t *testing.T) {
	text, err := os.ReadFile("../../VERSION")
	if err != nil {
		t.Fatal(err)
	}
	want := strings.TrimSpace(string(text))
	if !regexp.MustCompile(`^\d+\.\d+\.\d+$`).MatchString(want) {
		t.Errorf("VERSION holds %q, want a number such as 0.1.0", want)
	}
	b := Build{Number: string(text), Commit: "0123456789abcdef", Date: "2026-12-22T05:42:32Z"}
	for _, args := range [][]string{{"version"}, {"--version"}} {
		var out bytes.Buffer
		code := b.Run(t.Context(), args, nil, &out, &out)
		if code != 0 || !strings.HasPrefix(out.String(), "writ "+want+", commit 0123456789abcdef of 2026-12-22T05:42:32Z (go") {
			t.Errorf("writ %s: exit code %d: %s", args[0], code, out.String())
		}
	}
	var out bytes.Buffer
	b.Run(t.Context(), []string{"version", "--json"}, nil, &out, &out)
	var got versionInfo
	if err := json.Unmarshal(out.Bytes(), &got); err != nil {
		t.Fatal(err)
	}
	if got.Version != want || got.Commit != b.Commit || got.Date != b.Date {
		t.Errorf("as JSON: %+v", got)
	}
}
