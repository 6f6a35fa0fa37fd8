package writfile

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/textfile"
)

// This file reads the keys that people sign with, from files or the ssh-agent, and creates new
// ones.

// KeyFlags name the key to sign with.
type KeyFlags struct {
	file, Format, passphraseFile, agentKey string
}

// Register adds the flags to a command.
func (f *KeyFlags) Register(cmd *cobra.Command) {
	fl := cmd.Flags()
	fl.StringVar(&f.file, "key", "", "file of the private key to sign with, in OpenSSH's format, or of a public key that the ssh-agent holds")
	fl.StringVar(&f.agentKey, "agent-key", "", "fingerprint (SHA256:...) or .pub file of a key of the ssh-agent to sign with")
	fl.StringVar(&f.Format, "format", "ssh", "how the key signs, as the policy says of it: ssh or raw")
	fl.StringVar(&f.passphraseFile, "passphrase-file", "", "file whose one line decrypts the private key")
}

// Given reports whether a key is named.
func (f KeyFlags) Given() bool { return f.file != "" || f.agentKey != "" }

// CheckOr requires either a key or --unsigned.
func (f KeyFlags) CheckOr(unsigned bool) error {
	switch {
	case unsigned && f.Given():
		return console.Usagef("--unsigned and a key exclude each other")
	case !unsigned && !f.Given():
		return errNoKey()
	}
	return nil
}

func errNoKey() error {
	return console.Usagef("with which key? Give --key FILE, or --agent-key FINGERPRINT, or --unsigned to sign elsewhere")
}

// Open returns the signer, and a function to call after signing.
func (f KeyFlags) Open(ctx context.Context, c *console.Console) (signedop.Signer, func(), error) {
	format, err := signedop.ParseFormat(f.Format)
	if err != nil {
		return nil, nil, console.Usagef("--%v", err)
	}
	switch {
	case format == signedop.WebAuthn:
		return nil, nil, console.Usagef("--format webauthn: a passkey signs on a web page, not here: " +
			"writ cosign --attach adds its signature")
	case f.file != "" && f.agentKey != "":
		return nil, nil, console.Usagef("--key and --agent-key exclude each other: give one of them")
	case f.agentKey != "" && format != signedop.SSH:
		return nil, nil, console.Usagef("--agent-key: a key of the agent signs in format ssh only")
	case f.agentKey != "":
		return fromAgent(f.KeyFingerprint())
	case f.file != "":
		return f.openFile(ctx, c, format)
	}
	return nil, nil, errNoKey()
}

// openFile signs with a private key's file. For a public key's file it uses the ssh-agent, as ssh-keygen does.
func (f KeyFlags) openFile(ctx context.Context, c *console.Console, format signedop.Format) (signedop.Signer, func(), error) {
	fingerprint := publicKeyIn(f.file)
	if fingerprint == "" || format != signedop.SSH {
		s, err := OpenKey(ctx, c, f.file, f.passphraseFile, format)
		return s, func() {}, err
	}

	s, done, err := fromAgent(fingerprint)
	if err != nil {
		return nil, nil, fmt.Errorf("key file %s: this is a public key: give the private one, or let an agent hold that. %w", f.file, err)
	}
	return s, done, nil
}

// publicKeyIn returns the fingerprint of a public key's file; empty for any other file.
func publicKeyIn(path string) string {
	if info := files.Stat(path); info == nil || !info.Mode().IsRegular() { // a pipe can only be read once
		return ""
	}
	data, err := files.ReadText(path, MaxKeyFileBytes)
	if err != nil || isPrivateKey(data) {
		return ""
	}

	key, _, _, _, err := ssh.ParseAuthorizedKey(data) //nolint:dogsled // only the key matters
	if err != nil {
		return ""
	}
	return ssh.FingerprintSHA256(key)
}

// MaxKeyFileBytes is larger than any private key file.
const MaxKeyFileBytes = textfile.MaxKey

// OpenKey opens a private key file, and asks for its passphrase if necessary.
func OpenKey(ctx context.Context, c *console.Console, path, passphraseFile string, format signedop.Format) (signedop.Signer, error) {
	data, err := files.ReadText(path, MaxKeyFileBytes)
	if errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("--key: %w; writ keygen makes a key", err)
	}
	if err != nil {
		return nil, err
	}

	data = textfile.FirstPEM(data)
	if isPrivateKey(data) { // otherwise its permissions aren't the problem
		if err := checkPrivate(path); err != nil {
			return nil, err
		}
	}

	key, err := ssh.ParseRawPrivateKey(data)
	if _, locked := errors.AsType[*ssh.PassphraseMissingError](err); locked {
		var unread error
		if key, err, unread = unlock(ctx, c, data, path, passphraseFile); unread != nil {
			return nil, unread
		}
	}
	if err != nil {
		return nil, fmt.Errorf("key file %s: %s", path, notPrivate(data, err))
	}

	switch private := key.(type) {
	case *ed25519.PrivateKey:
		if format == signedop.Raw {
			return signedop.NewRawSigner(*private)
		}
	case ed25519.PrivateKey: // OpenSSH's format yields a pointer
		if format != signedop.Raw {
			return nil, fmt.Errorf("key file %s: an Ed25519 key in PKCS #8, as OpenSSL writes it, signs in format raw: add --format raw", path)
		}
		return signedop.NewRawSigner(private)
	case *rsa.PrivateKey, *ecdsa.PrivateKey:
		if format == signedop.Raw {
			return nil, fmt.Errorf("key file %s: an RSA or ECDSA key only signs in format ssh: leave --format out", path)
		}
	default:
		return nil, fmt.Errorf("key file %s: a key of type %s, "+
			"an Ed25519, RSA or ECDSA private key is required (ssh-keygen -t ed25519, or writ keygen)", path, keyType(key))
	}

	s, err := ssh.NewSignerFromKey(key)
	if err != nil {
		return nil, fmt.Errorf("key file %s: %w", path, err)
	}
	return signedop.NewSSHSigner(s)
}

// passphraseTries is the same as for ssh-keygen.
const passphraseTries = 3

// unlock decrypts a key with the passphrase from a file or prompt. wrong is the error of
// decrypting, unread that of reading the passphrase.
func unlock(ctx context.Context, c *console.Console, data []byte, path, file string) (key any, wrong, unread error) {
	if file != "" {
		candidates, err := files.ReadPassphrases(file)
		if err != nil {
			return nil, nil, err
		}
		for _, p := range candidates {
			if key, wrong = ssh.ParseRawPrivateKeyWithPassphrase(data, p); wrong == nil {
				break
			}
		}
		return key, wrong, nil
	}

	for left := passphraseTries; left > 0; left-- {
		typed, err := c.AskSecret(ctx, fmt.Sprintf("Passphrase of %s: ", path))
		if err != nil {
			return nil, nil, err
		}
		key, wrong = ssh.ParseRawPrivateKeyWithPassphrase(data, typed)
		if !errors.Is(wrong, x509.IncorrectPasswordError) {
			break
		}
		if left > 1 {
			fmt.Fprintln(c.Err, "That is not the passphrase.")
		}
	}
	return key, wrong, nil
}

// isPrivateKey reports whether a text is a private key in any format.
func isPrivateKey(text []byte) bool {
	return bytes.Contains(text, []byte("PRIVATE KEY-----")) || bytes.HasPrefix(text, []byte("PuTTY-User-Key-File-"))
}

// notPrivate explains why a file isn't a usable private key.
func notPrivate(data []byte, err error) string {
	_, _, _, _, notPublic := ssh.ParseAuthorizedKey(data) //nolint:dogsled // only the error matters
	switch {
	case errors.Is(err, x509.IncorrectPasswordError):
		return "the passphrase is wrong"
	case notPublic == nil, bytes.Contains(data, []byte("BEGIN SSH2 PUBLIC KEY")):
		return "this is a public key: give the private one, mostly the same name without .pub"
	case bytes.HasPrefix(data, []byte("PuTTY-User-Key-File-")):
		return "it is in PuTTY's format: puttygen FILE -O private-openssh-new -o NEW writes it in that of OpenSSH"
	case !isPrivateKey(data):
		return "this is not a private key: it has no line such as -----BEGIN OPENSSH PRIVATE KEY-----"
	case isDamaged(data):
		return "it is damaged or cut off: copy all of it, from -----BEGIN to -----END"
	}
	return err.Error() + "; a key on a FIDO token signs through --agent-key, or with ssh-keygen -Y sign (see writ sign --help)"
}

// isDamaged reports whether a PEM block is incomplete.
func isDamaged(text []byte) bool {
	block, _ := pem.Decode(text)
	return block == nil
}

func keyType(key any) string {
	if signer, err := ssh.NewSignerFromKey(key); err == nil {
		return signer.PublicKey().Type()
	}
	return fmt.Sprintf("%T", key)
}

// checkPrivate rejects a private key that other users can read.
func checkPrivate(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return files.Error("read", path, err)
	}
	if runtime.GOOS != "windows" && info.Mode().Perm()&0o077 != 0 {
		return fmt.Errorf("key file %s: mode %#o lets others read it: chmod 600 %s, and check who had access",
			path, info.Mode().Perm(), files.ShellWord(path))
	}
	return nil
}

// fromAgent returns a key in the ssh-agent.
func fromAgent(fingerprint string) (signedop.Signer, func(), error) {
	sock := os.Getenv("SSH_AUTH_SOCK")
	if sock == "" {
		return nil, nil, errors.New("ssh-agent: SSH_AUTH_SOCK is not set: start one (eval $(ssh-agent)) and ssh-add the key")
	}
	conn, err := net.Dial("unix", sock) //nolint:gosec // the person's own agent
	if err != nil {
		return nil, nil, fmt.Errorf("ssh-agent: %w", err)
	}

	signers, err := agent.NewClient(conn).Signers()
	if err != nil {
		_ = conn.Close()
		return nil, nil, fmt.Errorf("ssh-agent: list keys: %w", err)
	}

	for _, s := range signers {
		if ssh.FingerprintSHA256(s.PublicKey()) != fingerprint {
			continue
		}
		signer, err := signedop.NewSSHSigner(s)
		if err != nil {
			_ = conn.Close()
			return nil, nil, err
		}
		return signer, func() { _ = conn.Close() }, nil
	}

	_ = conn.Close()
	return nil, nil, fmt.Errorf("ssh-agent: none of its %d keys has the fingerprint %q: see ssh-add -l", len(signers), fingerprint)
}

// PublicLine formats a public key as OpenSSH does.
func PublicLine(public ed25519.PublicKey, comment string) (string, error) {
	pub, err := ssh.NewPublicKey(public)
	if err != nil {
		return "", fmt.Errorf("public key: %w", err)
	}
	return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(pub))) + " " + comment, nil
}

// WritePrivateKey creates a private key file in OpenSSH's format.
func WritePrivateKey(path string, private ed25519.PrivateKey, comment string, passphrase []byte) error {
	var block *pem.Block
	var err error
	if len(passphrase) > 0 {
		block, err = ssh.MarshalPrivateKeyWithPassphrase(private, comment, passphrase)
	} else {
		block, err = ssh.MarshalPrivateKey(private, comment)
	}
	if err != nil {
		return fmt.Errorf("encode private key: %w", err)
	}
	return files.WriteNew(path, pem.EncodeToMemory(block), 0o600)
}
