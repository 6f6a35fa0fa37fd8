//go:build slow || long

package writtest_test

import (
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/machinetest"
)

func TestMain(m *testing.M) {
	machinetest.Isolate()
	m.Run()
}
