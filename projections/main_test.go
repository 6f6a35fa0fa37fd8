package projections_test

import (
	"testing"

	"github.com/writ-pve/writ/projections"
)

func TestMain(m *testing.M) {
	projections.SetMaxBatch(512) // so that the build of a small ledger takes several commits
	m.Run()
}
