//go:build slow || long

package ledger

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
)

func TestCreateTimesOutWithoutDatabase(t *testing.T) {
	o, err := DatabaseOptions(config.EventStoreDB{Connection: "esdb://127.0.0.1:1?tls=false"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	err = createWithin(t.Context(), 50*time.Millisecond, o, "3f9c2ab41d6e4a70")
	if err == nil || !strings.Contains(err.Error(), "did not answer within 50ms") {
		t.Errorf("got %v, want that it did not answer", err)
	}
}
