package access

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
)

const (
	entryComment   = "writ needs this to detect a rollback. Do not delete it"
	attachmentMark = "; for a restore "
	// policyComment stays as it was released, because traces with a policy's attachment after these words outlast a restore.
	policyComment = "writ: an order was taken back; this reveals older copies of the ledger"
	// maxAttachment keeps the request line below the 8 KiB that proxies allow. The host doesn't limit a token's comment.
	maxAttachment = 5 << 10
)

// Entries implements host.Entries.
func (s *ServiceUser) Entries(ctx context.Context) ([]string, error) {
	_, list, err := s.tokensLike(ctx, api.EntryTokenForm.MatchString)
	var all []string
	for _, t := range list {
		all = append(all, s.User+"!"+t.Name)
	}
	return all, err
}

// Enter implements host.Entries with a token that has expired and has no rights. Its comment holds the data.
func (s *ServiceUser) Enter(ctx context.Context, name string, data []byte) error {
	comment := entryComment
	if len(data) > 0 && len(data) <= maxAttachment {
		if strings.HasPrefix(name, "k-policy-") {
			comment = policyComment
		}
		comment += attachmentMark + base64.RawURLEncoding.EncodeToString(data)
	}
	at, by, err := s.nodeForWrite(ctx, s.User+"!"+name)
	if err == nil {
		_, err = s.Make(ctx, at, by, VoidExpiry, comment)
	}
	if err != nil && !errors.Is(err, ErrTokenExists) {
		return fmt.Errorf("make token %s: %w", name, err)
	}
	return nil
}

// Attachment implements host.Entries.
func (s *ServiceUser) Attachment(ctx context.Context, credential string) (data []byte, _ error) {
	_, list, err := s.tokensLike(ctx, func(name string) bool { return s.User+"!"+name == credential })
	for _, t := range list {
		if _, encoded, ok := strings.Cut(t.Comment, attachmentMark); ok {
			data, _ = base64.RawURLEncoding.DecodeString(encoded) // the caller checks that it is intact
		}
	}
	return data, err
}
