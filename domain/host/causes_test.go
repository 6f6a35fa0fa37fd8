package host

import (
	"testing"

	"github.com/writ-pve/writ/domain/op"
)

func TestCauseOfSeveralDisksIsStatedOnce(t *testing.T) {
	got := listByCause(op.VolumeProblems{{Volume: "a", Why: "too old"}, {Volume: "b", Why: "resized"}, {Volume: "c", Why: "too old"}})
	if want := "a, c: too old, b: resized"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
