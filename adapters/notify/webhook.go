package notify

import (
	"context"
	"crypto/x509"
	"fmt"
	"strconv"
	"time"

	"github.com/go-json-experiment/json"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
	"github.com/writ-pve/writ/domain/notice"
)

type webhook struct {
	poster *poster
	signer *standardwebhooks.Webhook
	now    func() time.Time
}

// Webhook sends notices as JSON, signed according to the Standard Webhooks specification. The
// secret begins with whsec_. If cas is nil, it trusts the system's, like all targets here.
func Webhook(address, secret string, cas *x509.CertPool, now func() time.Time) (notice.Target, error) {
	p, err := newPoster(address, TLS{CAs: cas})
	if err != nil {
		return nil, err
	}
	signer, err := standardwebhooks.NewWebhook(secret)
	if err != nil {
		return nil, fmt.Errorf("the secret is not whsec_ followed by base64: %w", err)
	}
	return &webhook{poster: p, signer: signer, now: now}, nil
}

func (w *webhook) Send(ctx context.Context, n notice.Notice) error {
	body, err := json.Marshal(n.Webhook(), json.Deterministic(true))
	if err != nil {
		return &notice.RefusedError{Why: "it can't be encoded as JSON: " + err.Error()}
	}
	// Sign each try again: receivers reject signatures that are older than some minutes.
	at := w.now()
	signature, err := w.signer.Sign(n.ID, at, body)
	if err != nil {
		return fmt.Errorf("sign: %w", err)
	}
	return w.poster.post(ctx, string(body), map[string]string{
		"Content-Type":      "application/json",
		"Webhook-Id":        n.ID,
		"Webhook-Timestamp": strconv.FormatInt(at.Unix(), 10),
		"Webhook-Signature": signature,
	})
}
