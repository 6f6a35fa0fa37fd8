package metrics_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/adapters/metrics"
)

// Each reader of the web page's record is a scrape.
func TestConcurrentScrapesAllGetAnAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		collected := make(chan struct{})
		m := metrics.New("test", func() time.Time { return since })
		m.Watch(metrics.Sources{Engine: &standing{}, Queue: &standing{}, Checks: func(context.Context) map[string]bool {
			<-collected
			return nil
		}})

		handler := m.Handler()
		var scrapes sync.WaitGroup
		for range 6 {
			scrapes.Go(func() {
				w := httptest.NewRecorder()
				handler.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil))
				if w.Code != http.StatusOK {
					t.Errorf("status %d: %s", w.Code, w.Body)
				}
			})
		}

		synctest.Wait()
		close(collected)
		scrapes.Wait()
	})
}
