package ops

import (
	"slices"
	"testing"

	"github.com/writ-pve/writ/projections/status"
)

func TestListedHostCallHasItsValues(t *testing.T) {
	values := []string{`enabled: "0" becomes "1"`}
	if got := itemOf(&status.Op{Values: values}).Values; !slices.Equal(got, values) {
		t.Errorf("got %q, want %q", got, values)
	}
}
