package apiclient

import (
	"context"
	"fmt"
	"net/url"
	"slices"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// A ConfirmedPasskey is in the policy in force.
type ConfirmedPasskey struct {
	requests.NewPasskey

	Fingerprint string `json:"-"`
	// Roleless means that the person holds no role, so their signatures don't count yet.
	Roleless bool `json:"-"`
}

// ConfirmPasskey fetches the passkey with a number, has write add it to the policy file, and puts that in force. write returns
// the new file's digest. Commands use it through package policychange.
func (c *Client) ConfirmPasskey(
	ctx context.Context, policyPath, person, number string, write func(gate.Key) (op.Digest, error),
) (ConfirmedPasskey, error) {
	at := "/v1/passkeys/" + url.PathEscape(person) + "/" + url.PathEscape(number)
	var made requests.NewPasskey
	if err := c.Get(ctx, at, &made); err != nil {
		return ConfirmedPasskey{}, err
	}

	// Repeat the service's check, because the key goes into the policy, which decides who may destroy what.
	key, err := signedop.ParseKey(made.Key, signedop.WebAuthn)
	if err == nil {
		key, err = key.WithOrigins([]string{made.Origin})
	}
	if err == nil {
		err = signedop.CheckNewPasskey(key, made.Signature)
	}
	if err != nil {
		return ConfirmedPasskey{}, fmt.Errorf("the service returned a passkey that can't be used: %w", err)
	}

	file, err := write(gate.Key{Key: made.Key, Format: signedop.WebAuthn.String(), Origins: []string{made.Origin}})
	if err != nil {
		return ConfirmedPasskey{}, err
	}
	if err := c.Post(ctx, at+"/confirm", map[string]op.Digest{"policy_sha256": file}, nil); err != nil {
		return ConfirmedPasskey{},
			fmt.Errorf(
				"%s has the passkey now, but is not in force: %v. "+
					"Correct that, then reload the service: systemctl reload writ",
				policyPath, err,
			)
	}

	p, err := c.Policy(ctx) // callers without a token may not read it
	holds := func(r httpapi.PolicyRole) bool { return slices.Contains(r.Holders, person) }
	return ConfirmedPasskey{
		NewPasskey: made, Fingerprint: key.Fingerprint, Roleless: err == nil && !slices.ContainsFunc(p.Roles, holds),
	}, nil
}
