package request_test

import (
	"testing"

	"github.com/writ-pve/writ/domain/request"
)

func TestClickIsReadAsWritten(t *testing.T) {
	click := request.Click{Person: "ben", Button: "Remove"}
	for after, want := range map[string]string{
		"": "", ", from ::1 via 10.0.0.1": "", ", from 10.0.0.2. Any words. More": "Any words. More",
	} {
		if got, more, ok := request.DecodeClick(click.String() + after); !ok || got != click || more != want {
			t.Errorf("followed by %q: got %+v, %q, %t", after, got, more, ok)
		}
	}
}
