//go:build slow || long

package manual

import (
	"io/fs"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// valueForm finds each call of WithValue. Its group is the key's type, or empty if the call has another form.
	valueForm = regexp.MustCompile(`\b(?:context|huma)\.WithValue\((?:[\w.()]+, (\w+)\{)?`)
	keysForm  = regexp.MustCompile("(?m)^\\| `(.*?)` \\|")
)

// callFacts are the values that only describe one call, and end with it.
var callFacts = []string{
	// The API's listeners and its authentication note the connection, whether it is the local socket, and the caller.
	"route.connKey", "route.socketKey", "route.callerKey",
	// The gateway tells its relay the call's node, the client's address behind a proxy, and the state of the relayed call.
	"gateway.nodeKey", "gateway.forwardedKey", "gateway.exchangeKey",
	// The host's client tells its transport the state of one request.
	"api.callKey",
	// The engine's trace names the op's step for the spans of requests to the host.
	"tracing.stageKey",
	// journal.Alarm passes an alarm's text to the service's log handler.
	"journal.alarmKey",
	// The library notes the target that a program's executor holds, and refuses a nested op on it.
	"inprocess.heldTarget",
	// The two simulators keep the state of a connection or call.
	"pvesim.connCount", "esdbservertest.callKey",
}

func TestEveryValueInAContextIsListed(t *testing.T) {
	t.Chdir(docs)
	_, tables, _ := strings.Cut(readText(t, "architecture.md"), "## Values in contexts\n")
	tables, _, _ = strings.Cut(tables, "\n#")

	listed := slices.Clone(callFacts)
	for _, row := range keysForm.FindAllStringSubmatch(tables, -1) {
		listed = append(listed, strings.Split(row[1], "`, `")...)
	}
	slices.Sort(listed)

	if used := contextKeys(t); !slices.Equal(used, listed) {
		t.Errorf("the code has the keys\n%v\nbut architecture.md and callFacts list\n%v\nPass a switch as an argument, and list any other value", used, listed)
	}
}

// contextKeys returns the keys that the program puts into contexts, sorted, each as package.type.
func contextKeys(t *testing.T) []string {
	t.Helper()
	keys := make(map[string]bool)
	for _, folder := range []string{"adapters", "cmd", "domain", "internal", "projections"} {
		err := filepath.WalkDir(filepath.Join("..", folder), func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}

			for _, call := range valueForm.FindAllStringSubmatch(readText(t, path), -1) {
				keys[filepath.Base(filepath.Dir(path))+"."+call[1]] = true
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return slices.Sorted(maps.Keys(keys))
}
