package service

import (
	"os"
	"sync"
	"time"
)

// maxPause is the longest time between two steps of the request desk while the service works.
const maxPause = 10 * time.Minute

// A signOfLife is a file whose time says when the service last worked. With it, the recycle bin can tell a restart from an
// outage. If it is missing or old, guests only get more time.
type signOfLife struct {
	path string

	mu    sync.Mutex
	noted time.Time
}

func (s *signOfLife) last() time.Time {
	info, err := os.Stat(s.path)
	if err != nil || info.ModTime().After(time.Now()) {
		return time.Time{}
	}
	return info.ModTime()
}

// note touches the file, at most once a minute.
func (s *signOfLife) note(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.noted).Abs() >= time.Minute {
		s.noted = now
		_ = os.WriteFile(s.path, []byte(now.UTC().Format(time.RFC3339)+"\n"), 0o600)
	}
}
