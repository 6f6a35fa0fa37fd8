package service

import (
	"os"
	"sync"
	"time"
)

// maxPause is the longest time between two steps of the request desk while the service works.
const maxPause = 10 * time.Minute

// A heartbeatFile is a file whose time says when the service last worked. With it, the recycle bin can tell a restart from an
// outage. If it is missing or old, guests only get more time.
type heartbeatFile struct {
	path string

	mu        sync.Mutex
	touchedAt time.Time
}

func (s *heartbeatFile) last() time.Time {
	info, err := os.Stat(s.path)
	if err != nil || info.ModTime().After(time.Now()) {
		return time.Time{}
	}
	return info.ModTime()
}

// touch updates the file's time, at most once a minute.
func (s *heartbeatFile) touch(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.touchedAt).Abs() >= time.Minute {
		s.touchedAt = now
		_ = os.WriteFile(s.path, []byte(now.UTC().Format(time.RFC3339)+"\n"), 0o600)
	}
}
