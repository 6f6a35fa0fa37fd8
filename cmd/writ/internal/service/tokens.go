package service

import (
	"io/fs"
	"sync"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/instances"
)

// tokensEvery is how often the tokens file is checked for changes.
const tokensEvery = 500 * time.Millisecond

// tokensInForce remembers what the tokens were computed from.
type tokensInForce struct {
	mu         sync.Mutex
	file       fs.FileInfo   // before the last read, so that a change during the read causes another one
	configured []route.Token // at the last read that succeeded
	revoked    int           // how many revocations were known
}

// readTokensAgain reloads the tokens if their file has changed, or the ledger has a new revocation. An invalid file changes
// nothing: half of it could let in too many or too few callers. Revocations apply even then.
func (h *httpServer) readTokensAgain() {
	s := h.service
	h.tokens.mu.Lock()
	defer h.tokens.mu.Unlock()

	path := s.opts.Config.TokensFile
	changed := h.tokens.revoked != s.revocations.current().Count()
	if now := files.Stat(path); !files.Unchanged(h.tokens.file, now) {
		h.tokens.file = now
		if tokens, err := s.opts.Config.AllTokens(); err != nil {
			s.opts.Log.Error("can't reload the tokens, keeping the old ones", "file", path, "err", err)
		} else {
			h.tokens.configured, changed = tokens, true
		}
	}
	if !changed {
		return
	}

	tokens := h.validTokens()
	if err := s.api.SetTokens(tokens); err != nil {
		s.opts.Log.Error("can't reload the tokens, keeping the old ones", "file", path, "err", err)
		return
	}
	s.opts.Log.Info("tokens in force", "file", path, "tokens", len(tokens))
}

// validTokens returns the configured tokens that aren't revoked, and notes them as those in force.
func (h *httpServer) validTokens() []route.Token {
	s := h.service
	revoked := s.revocations.current()
	tokens := revoked.ValidTokens(h.tokens.configured)

	h.tokens.revoked = revoked.Count()
	s.tokensDigest.Store(new(instances.DigestOfTokens(tokens, s.opts.Config.CertificateClients())))
	return tokens
}
