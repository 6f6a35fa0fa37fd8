package setup

import (
	"context"
	"fmt"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/durable"
)

// The host shows a token's secret only once. If setup is interrupted before it has saved a new one, the file still has the old
// secret, and the next run must replace the token again. Removing the file beforehand could remove the only working secret,
// because the host may refuse the new token. So a note beside the file names the secret that is being replaced, by its digest.

func replacedNote(secretFile string) string { return secretFile + ".replaced" }

// makeToken executes the step that makes the service's API token, and saves its secret.
func (s *setupSession) makeToken(ctx context.Context, secretFile string, step access.Step) error {
	if old, err := files.ReadToken(secretFile); err == nil {
		if err := files.Replace(replacedNote(secretFile), fmt.Appendln(nil, op.DigestOf(old))); err != nil {
			return err
		}
	}

	var made struct {
		Value string `json:"value"`
	}
	if err := s.Do(ctx, step.Method, step.Path, step.Params, &made); err != nil {
		return err
	}
	if err := writeSecret(secretFile, made.Value); err != nil {
		return err
	}

	_ = durable.Remove(replacedNote(secretFile)) // it no longer matches the file
	return nil
}

// lacksSecret reports whether the file of the API token's secret is missing, or still has the secret of the token before.
func lacksSecret(secretFile string) bool {
	secret, err := files.ReadToken(secretFile)
	if err != nil {
		return files.Missing(secretFile)
	}
	return files.Holds(replacedNote(secretFile), op.DigestOf(secret).String())
}
