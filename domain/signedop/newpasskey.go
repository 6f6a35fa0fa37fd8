package signedop

import "errors"

// A new passkey signs this message before it is trusted. Some browsers and password managers make passkeys whose
// signatures OpenSSH rejects. No document uses the namespace, so the signature approves nothing.
const (
	NewPasskeySSHNamespace = "writ-passkey@v1"
	NewPasskeyMessage      = "A test of a new passkey. It approves nothing." //nolint:gosec // not a secret
)

// CheckNewPasskey checks the signature of a new passkey over NewPasskeyMessage.
func CheckNewPasskey(k Key, signature []byte) error {
	if k.Format != WebAuthn {
		return errors.New("this key is not a passkey")
	}
	if err := k.check(); err != nil {
		return err
	}
	_, err := k.verifySSH(NewPasskeySSHNamespace, []byte(NewPasskeyMessage), signature)
	return err
}
