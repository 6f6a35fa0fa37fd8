package inventory

import (
	"sync"
	"time"
)

// A hangLog remembers when reads of storages last got no answer. It only chooses how writ asks the host, and proves nothing.
type hangLog struct {
	mu   sync.Mutex
	last map[string]time.Time
}

func (h *hangLog) note(name string) {
	h.mu.Lock()
	defer h.mu.Unlock()

	if h.last == nil {
		h.last = make(map[string]time.Time)
	}
	h.last[name] = time.Now()
}

func (h *hangLog) forget(name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.last, name)
}

// lastOf returns when a name was last noted; zero if it wasn't.
func (h *hangLog) lastOf(name string) time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.last[name]
}

// within returns the names that were noted less than a period ago.
func (h *hangLog) within(period time.Duration) (names []string) {
	h.mu.Lock()
	defer h.mu.Unlock()

	for name, at := range h.last {
		if time.Since(at) < period {
			names = append(names, name)
		}
	}
	return names
}
