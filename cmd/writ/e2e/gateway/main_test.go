//go:build slow || long

package gateway

import (
	"flag"
	"os"
	"runtime/debug"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/machinetest"
)

func TestMain(m *testing.M) {
	machinetest.Isolate()
	// Tests mostly wait, so run more of them in parallel than there are processors.
	if err := flag.Set("test.parallel", "4"); err != nil {
		panic(err)
	}
	debug.SetGCPercent(400) // there is memory enough, and little time
	os.Exit(m.Run())
}
