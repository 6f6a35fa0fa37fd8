package notice

import (
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// A Webhook is a notice for programs, in the structure that Standard Webhooks recommends. The OpenAPI document has its schema.
type Webhook struct {
	Type      Kind        `json:"type" example:"guest.kept" doc:"The kind of notice. Later versions may add kinds."`
	Timestamp time.Time   `json:"timestamp" doc:"When it happened."`
	Data      WebhookData `json:"data"`
}

// WebhookData is the content of a Webhook.
type WebhookData struct {
	Title   string            `json:"title"`
	Text    string            `json:"text"`
	Link    string            `json:"link,omitempty"`
	Urgent  bool              `json:"urgent" doc:"A person has to act."`
	Details map[string]string `json:"details,omitempty"`
	Nonce   op.Nonce          `json:"nonce,omitempty" doc:"The order that the notice is about, if any."`
	Status  *request.Status   `json:"status,omitempty" doc:"That order's status when the notice was sent. Omitted if it can't be read."`
}

// Webhook returns the notice as programs get it.
func (n Notice) Webhook() Webhook {
	return Webhook{Type: n.Kind, Timestamp: n.At.UTC(), Data: WebhookData{
		Title: n.Title, Text: n.Text, Link: n.Link, Urgent: n.Urgent(), Details: n.Details, Nonce: n.Nonce, Status: n.Status,
	}}
}
