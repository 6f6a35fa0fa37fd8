//go:build slow || long

package apiclient

import (
	"bytes"
	"errors"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

// closedPort refuses every connection, like a machine without a service.
type closedPort struct{}

func (closedPort) RoundTrip(*http.Request) (*http.Response, error) { return nil, syscall.ECONNREFUSED }

func TestAudienceOfExplainsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var told bytes.Buffer
		c := &console.Console{Err: &told}
		began := time.Now()
		_, err := askAudience(t.Context(), c,
			&Client{Base: "http://lab:7420", HTTP: &http.Client{Transport: closedPort{}}}, "writ.yaml", "3f9c2ab41d6e4a70")
		var usage *console.UsageError
		if !errors.As(err, &usage) {
			t.Fatalf("got %v, want an error of the command line", err)
		}
		for _, want := range []string{
			"--audience is required", "no service runs at http://lab:7420", "start it", "$WRIT_URL", "writ serve prints it",
		} {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("%q does not say %q", err, want)
			}
		}
		got := told.String()
		if strings.Count(got, "Waiting for the service at http://lab:7420") != 1 || !strings.Contains(got, "--audience") {
			t.Errorf("while it waited, it said %q", got)
		}
		if took := time.Since(began); took < serviceQuiet || took > 2*serviceStart {
			t.Errorf("it waited %s", took)
		}
	})
}
