package access

import (
	"context"
	"errors"
	"fmt"

	"github.com/writ-pve/writ/adapters/proxmox/api"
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

// Enter implements host.Entries with a token that has expired and has no rights.
func (s *ServiceUser) Enter(ctx context.Context, name string) error {
	at, by, err := s.nodeForWrite(ctx, s.User+"!"+name)
	if err == nil {
		_, err = s.Make(ctx, at, by, VoidExpiry, "writ: an order was taken back; this reveals older copies of the ledger")
	}
	if err != nil && !errors.Is(err, ErrTokenExists) {
		return fmt.Errorf("make token %s: %w", name, err)
	}
	return nil
}
