package httpapi_test

import (
	"runtime/debug"
	"testing"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // the heap is so small that the collector would run all the time
	m.Run()
}
