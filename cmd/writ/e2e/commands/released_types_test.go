//go:build slow || long

package commands

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/catalog"
)

// notInArchives lists the released types of events that no archive has, by their reason.
var notInArchives = map[string][]string{
	"only a ledger in a database has them, and the archives are embedded ledgers": {
		"AgentAlive", "HeartbeatsRequested", "InstanceReported",
	},
	"it closes its ledger, which could then not be continued": {"StoreClosed"},
	"they need a browser with a passkey":                      {"PasskeySignedIn", "PasskeySignedOut"},
	"they come some time after their cause, and a recording doesn't wait for that": {
		"BackupsUnpinned", "CallDelayed", "NoticeGivenUp", "ObstacleFound", "OpFenceReleased",
	},
	"they need an alarm, such as for a call that reaches the host after its op has ended": {"AlarmRaised", "OpContested"},
	"it needs a rehearsal, which reports to the service":                                  {"ReleaseRehearsed"},
	"make settles its ops with one file that has all signatures":                          {"ResolutionSigned"},
}

// Only an archive proves that the program still reads what a release has written. If this test misses a type, extend
// testdata/released/record and run it for the last release, or list the type above.
func TestReleasedArchivesHaveEveryEventType(t *testing.T) {
	t.Parallel()
	archived := archivedTypes(t)

	var excused []string
	for reason, types := range notInArchives {
		excused = append(excused, types...)
		for _, typ := range types {
			if _, exists := catalog.Lookup(typ); !exists || archived[typ] {
				t.Errorf("%s is in an archive, or is no type of event: remove it from those under %q", typ, reason)
			}
		}
	}

	var release struct{ Schemas map[string]any }
	must(t, json.Unmarshal([]byte(read(t, filepath.Join("testdata", "released", "schemas.json"))), &release))
	if len(release.Schemas) == 0 {
		t.Fatal("the last release has no schemas")
	}
	for typ := range release.Schemas {
		if !archived[typ] && !slices.Contains(excused, typ) {
			t.Errorf("no archive has %s", typ)
		}
	}
}

// archivedTypes returns the types that the releases' audits have counted. Other tests compare those counts with the ledgers.
func archivedTypes(t *testing.T) map[string]bool {
	t.Helper()
	archives, err := filepath.Glob(filepath.Join("testdata", "released", "*", "*.tar.gz"))
	must(t, err)

	types := make(map[string]bool)
	for _, archive := range archives {
		dir := t.TempDir()
		must(t, unpack(archive, dir))

		var audit struct{ Types map[string]int }
		name := strings.TrimSuffix(filepath.Base(archive), ".tar.gz")
		must(t, json.Unmarshal([]byte(read(t, filepath.Join(dir, name, "audit.json"))), &audit))
		for typ := range audit.Types {
			types[typ] = true
		}
	}
	return types
}
