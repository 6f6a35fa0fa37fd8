package setup

import (
	"os"
	"runtime/debug"
	"testing"
)

// Setup asks the configured service whether it is running. Without this, tests would ask whatever has the default port.
func TestMain(m *testing.M) {
	if err := os.Setenv("WRIT_LISTEN", "127.0.0.1:0"); err != nil {
		panic(err)
	}
	debug.SetGCPercent(400) // the heap is so small that the collector would run all the time
	m.Run()
}
