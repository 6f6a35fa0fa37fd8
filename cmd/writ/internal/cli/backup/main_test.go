package backup

import (
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/machinetest"
)

func TestMain(m *testing.M) {
	machinetest.Isolate()
	m.Run()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
