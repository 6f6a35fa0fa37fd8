//go:build slow || long

package service

import (
	"reflect"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
)

// With the wall clock alone, a clock that is set back would make an old look at the target seem fresh.
// A bubble's clock has no monotonic reading, so this test uses the real one.
func TestEngineClockHasMonotonicReading(t *testing.T) {
	t.Parallel()
	if now := (clock.Monotonic{}).Now(); !strings.Contains(now.String(), " m=") {
		t.Errorf("%v has no monotonic reading", now)
	}
	s, err := startTest(t, testConfig(t))
	if err != nil {
		t.Fatal(err)
	}
	defer sitetest.Stop(t, s)
	// A test can't set the machine's clock, so it looks at the engine's.
	got := reflect.ValueOf(s.Engine).Elem().FieldByName("cfg").FieldByName("Clock").Elem().Type()
	if got != reflect.TypeFor[clock.Monotonic]() {
		t.Errorf("the engine's clock is %v, want clock.Monotonic", got)
	}
}
