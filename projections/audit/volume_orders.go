package audit

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

// OpsOnVolume returns the ops whose target is a disk or backup, oldest first. The name may lack its storage and its folders. It reads the
// whole source, and verifies nothing.
func OpsOnVolume(ctx context.Context, src Reader, name string) (all []Candidate, _ error) {
	for e, err := range src.Events(ctx, eventstore.Filter{StreamPrefixes: []string{op.StreamPrefix}}) {
		if _, damaged := gap(err); damaged {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("read the ledger: %w", err)
		}

		var claim op.Started
		if e.Type != op.TypeStarted || op.Unmarshal(e.Data, &claim) != nil || !isNameOf(claim.Target.Volume, name) {
			continue
		}
		if !slices.ContainsFunc(all, func(c Candidate) bool { return c.Nonce == claim.Nonce }) {
			all = append(all, Candidate{
				Nonce: claim.Nonce, NonceShort: SafeLine(claim.Nonce.Short()), At: claim.At.UTC(),
				Class: SafeLine(string(claim.Class)), Target: SafeLine(claim.Target.String()),
			})
		}
	}
	return all, nil
}

func isNameOf(volume, name string) bool {
	return volume == name || strings.HasSuffix(volume, ":"+name) || strings.HasSuffix(volume, "/"+name)
}
