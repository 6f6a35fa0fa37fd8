//go:build slow || long

package keyview

import (
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/machinetest"
)

func TestMain(m *testing.M) {
	machinetest.Isolate()
	m.Run()
}
