package servicetest

import (
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/writ-pve/writ/adapters/pvesim"
)

// A readLog holds the paths that the host was asked for.
type readLog struct {
	mu    sync.Mutex
	paths []string
}

func (l *readLog) note(r pvesim.Request) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if r.Method == http.MethodGet {
		l.paths = append(l.paths, strings.TrimPrefix(r.Path, "/api2/json"))
	}
}

func (l *readLog) take() []string {
	l.mu.Lock()
	defer l.mu.Unlock()

	paths := l.paths
	l.paths = nil
	slices.Sort(paths)
	return slices.Compact(paths)
}

// PathsRead returns the paths that the host is asked for during a call, as faults name them. It needs a stock site without an
// OnRequest of its own.
func (w *World) PathsRead(during func()) []string {
	w.reads.take()
	during()
	return w.reads.take()
}
