package service

import (
	"io/fs"
	"sync"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/files"
)

// tokensEvery is how often the tokens file is checked for changes.
const tokensEvery = 500 * time.Millisecond

// tokensInForce remembers the state of the tokens file before it was last read. So a change during
// the read causes another one.
type tokensInForce struct {
	mu   sync.Mutex
	file fs.FileInfo
}

// readTokensAgain reloads the tokens if their file has changed. An invalid file changes nothing:
// half of it could let in too many or too few callers.
func (h *httpServer) readTokensAgain() {
	s := h.service
	h.tokens.mu.Lock()
	defer h.tokens.mu.Unlock()
	path := s.opts.Config.TokensFile
	now := files.Stat(path)
	if files.Unchanged(h.tokens.file, now) {
		return
	}
	h.tokens.file = now
	tokens, err := s.opts.Config.AllTokens()
	if err == nil {
		err = s.api.SetTokens(tokens)
	}
	if err != nil {
		s.opts.Log.Error("can't reload the tokens, keeping the old ones", "file", path, "err", err)
		return
	}
	s.opts.Log.Info("tokens in force", "file", path, "tokens", len(tokens))
}
