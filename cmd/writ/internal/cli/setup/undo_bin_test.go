//go:build slow || long

package setup

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/clocktest"
)

// serviceWithSilentHost records keeps, but never removes a mark. So it only answers a keep whose caller doesn't wait for that.
func serviceWithSilentHost(recorded *atomic.Int64) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		if r.Method == http.MethodPost {
			recorded.Add(1)
			if r.Header.Get("Prefer") != "respond-async" {
				<-r.Context().Done()
				return
			}
		}

		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"wait": {"state": "leaving"}}`)
	}
}

func TestUndoRecordsEveryKeepWhileHostIsSilent(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		guests := make([]requests.RecycledGuest, 40)
		for i := range guests {
			must(t, json.Unmarshal(fmt.Appendf(nil, `{"guest": {"type": "qemu", "vmid": %d}}`, 300+i), &guests[i].Target))
		}
		var recorded atomic.Int64
		service, err := apiclient.Flags{URL: bubbletest.Serve(t, serviceWithSilentHost(&recorded)).URL}.WithoutToken().Open()
		must(t, err)

		a := &app{&console.Console{Out: io.Discard, Err: io.Discard, Now: time.Now}}
		result := make(chan error, 1)
		go func() { result <- a.keepGuests(t.Context(), service, guests) }()

		clocktest.Pass(time.Second)
		if got := int(recorded.Load()); got != len(guests) {
			t.Fatalf("after a second, %d of %d keeps are on record", got, len(guests))
		}
		if err := <-result; err == nil || strings.Count(err.Error(), "still has the marks") != len(guests) {
			t.Errorf("got %v, want an error that names every guest", err)
		}
	})
}
