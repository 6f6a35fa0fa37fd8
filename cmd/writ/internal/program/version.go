package program

import (
	"fmt"
	"io"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

// A Build is the program, with what its main package knows about its version.
type Build struct {
	// Number is the content of the file VERSION. In a release's tag, the commit and its time follow the number (.ci/release).
	Number string
	// Commit and its Date (RFC 3339) are empty unless the linker has set them.
	Commit, Date string
}

// A versionInfo identifies the program.
type versionInfo struct {
	Version  string `json:"version"`
	Commit   string `json:"commit,omitempty"` // empty if unknown
	Date     string `json:"date,omitempty"`   // of the commit
	Modified bool   `json:"modified"`         // the source has uncommitted changes
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

func newVersionCmd(c *console.Console, v versionInfo) *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Show the version of this program",
		Args:  console.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			return c.Show(v, func(w io.Writer) { fmt.Fprintln(w, v) })
		},
	}
}

// String formats the version in one line.
func (v versionInfo) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "writ %s", v.Version)
	if v.Commit != "" {
		fmt.Fprintf(&b, ", commit %s", v.Commit)
		if v.Date != "" {
			fmt.Fprintf(&b, " of %s", v.Date)
		}
		if v.Modified {
			fmt.Fprint(&b, " and later changes")
		}
	}
	fmt.Fprintf(&b, " (%s, %s)", v.Go, v.Platform)
	return b.String()
}

func (b Build) readVersion() versionInfo {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = new(debug.BuildInfo)
	}
	v := b.identify(info)
	v.Go, v.Platform = runtime.Version(), runtime.GOOS+"/"+runtime.GOARCH
	return v
}

// pseudoVersion is the version of a module without a tag: its end is the time and the beginning of the commit.
var pseudoVersion = regexp.MustCompile(`[-.](\d{14})-([0-9a-f]{12})$`)

// identify finds the commit. It uses the first one that is available: the linker's, the repository's, the one in a
// pseudo-version, and the one in a release's tag.
func (b Build) identify(info *debug.BuildInfo) versionInfo {
	named := append(strings.Fields(b.Number), "", "", "")
	v := versionInfo{Version: named[0], Commit: b.Commit, Date: b.Date}
	if v.Commit == "" {
		for _, s := range info.Settings {
			switch s.Key {
			case "vcs.revision":
				v.Commit = s.Value
			case "vcs.time":
				v.Date = s.Value
			case "vcs.modified":
				v.Modified = s.Value == "true"
			}
		}
	}

	if m := pseudoVersion.FindStringSubmatch(info.Main.Version); v.Commit == "" && m != nil {
		v.Commit = m[2]
		if at, err := time.Parse("20060102150405", m[1]); err == nil {
			v.Date = at.Format(time.RFC3339)
		}
	}
	if v.Commit == "" {
		v.Commit, v.Date = named[1], named[2]
	}

	if at, err := time.Parse(time.RFC3339, v.Date); err == nil {
		v.Date = at.UTC().Format(time.RFC3339)
	}
	return v
}
