package signedop

import (
	"errors"

	"golang.org/x/crypto/ssh"
)

// SignInSSHNamespace is the namespace of sign-ins. The namespace is part of the signed bytes, and no document has this one.
// So a sign-in is never valid as an approval, nor an approval as a sign-in.
const SignInSSHNamespace = "writ-sign-in@v1"

// SignInMessage returns what a passkey signs to sign in.
func SignInMessage(challenge string) []byte {
	return []byte("Sign in to writ. It approves nothing.\n" + challenge)
}

// CheckSignIn checks a passkey's signature over SignInMessage. signature is only the last field of an SSHSIG blob, because
// the page doesn't know the public key before the person has signed in.
func CheckSignIn(k Key, challenge string, signature []byte) error {
	if k.Format != WebAuthn {
		return errors.New("this key is not a passkey")
	}
	if err := k.check(); err != nil {
		return err
	}
	var sig ssh.Signature
	if err := ssh.Unmarshal(signature, &sig); err != nil {
		return errors.New("the signature is malformed")
	}
	proved, err := k.verifyWebAuthn(sshsigData(SignInSSHNamespace, SignInMessage(challenge)), &sig)
	if err != nil {
		return err
	}
	// The passkey is the only factor. Without this check, finding a security key would be enough to sign in.
	if !proved.pinVerified {
		return errors.New("the passkey signed without a PIN or biometrics")
	}
	return nil
}
