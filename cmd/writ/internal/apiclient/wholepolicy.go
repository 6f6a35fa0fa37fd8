package apiclient

import (
	"context"

	"github.com/writ-pve/writ/domain/gate"
)

// WholePolicy returns the policy in force.
func (c *Client) WholePolicy(ctx context.Context) (*gate.Policy, error) {
	var whole struct {
		Serial uint64              `json:"serial"`
		Policy gate.PolicyDocument `json:"policy"`
	}
	if err := c.Get(ctx, "/v1/policy/document", &whole); err != nil {
		return nil, err
	}
	return gate.Compile(whole.Policy, whole.Serial)
}
