package service

import (
	"os"
	"sync"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/files"
)

// maxPause is the longest time between two steps of the request desk while the service works.
const maxPause = 10 * time.Minute

// A heartbeatFile says when the service last worked. With it, the recycle bin can tell a restart from an
// outage. If it is missing or old, guests only get more time.
type heartbeatFile struct {
	path string

	mu        sync.Mutex
	touchedAt time.Time
}

func (s *heartbeatFile) last() time.Time {
	saved, _ := files.Read(s.path, files.MaxLineBytes) // a missing file doesn't parse either
	at, err := time.Parse(time.RFC3339+"\n", string(saved))
	if err != nil || at.After(time.Now()) {
		return time.Time{}
	}
	return at
}

// touch updates the file, at most once a minute. It writes in place and doesn't sync: losing the time is harmless, the desk
// must not wait for the disk, and this also works on a full one.
func (s *heartbeatFile) touch(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.touchedAt).Abs() >= time.Minute {
		s.touchedAt = now
		_ = os.WriteFile(s.path, []byte(now.UTC().Format(time.RFC3339)+"\n"), 0o600)
	}
}
