package writfile

import (
	"bytes"
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/textfile"
)

// SignatureFlags say how to add a signature to a document: with a key, or one made elsewhere.
type SignatureFlags struct {
	KeyFlags

	attach, keyPub, origin string
	PAE                    string // file for the bytes to sign elsewhere
	yes                    bool
}

// Register adds the flags to a command.
func (f *SignatureFlags) Register(cmd *cobra.Command) {
	f.KeyFlags.Register(cmd)
	fl := cmd.Flags()
	fl.StringVar(&f.attach, "attach", "", "file of a signature made elsewhere, such as by ssh-keygen -Y sign")
	fl.StringVar(&f.keyPub, "key-pub", "", "with --attach: file of the public key that made it")
	fl.StringVar(&f.origin, "origin", "", "with --attach --format webauthn: origin of the page on which the passkey signed")
	fl.StringVar(&f.PAE, "pae", "", "write the exact bytes to sign to this file, and sign nothing")
	fl.BoolVarP(&f.yes, "yes", "y", false, "do not ask")
}

// Check validates the flags.
func (f *SignatureFlags) Check(cmd *cobra.Command) error {
	if err := console.OneOf(cmd, "key", "agent-key", "attach", "pae"); err != nil {
		return err
	}
	switch {
	case (f.attach == "") != (f.keyPub == ""):
		return console.Usagef("--attach and --key-pub go together: the signature, and the public key that made it")
	case f.origin != "" && f.attach == "":
		return console.Usagef("--origin needs --attach: it says where a passkey signed")
	case !f.Given() && f.attach == "" && f.PAE == "":
		return console.Usagef("with which key? Give --key FILE, or --agent-key FINGERPRINT, " +
			"or --pae FILE to sign elsewhere. writ login stores a key")
	}
	return nil
}

// Fingerprint returns the fingerprint of the key that signs, without asking for a passphrase. It returns "" if the key can't be
// read; AddTo says why.
func (f *SignatureFlags) Fingerprint() string {
	if f.attach != "" {
		line, _ := files.ReadPublicKey(f.keyPub)
		public, _, _, _, err := ssh.ParseAuthorizedKey([]byte(line)) //nolint:dogsled // only the key matters
		if err != nil {
			return ""
		}
		return ssh.FingerprintSHA256(public)
	}
	return f.KeyFingerprint()
}

// FingerprintOf returns the fingerprint of a private key file, without asking for a passphrase, or "" if it can't be read.
func FingerprintOf(path string) string {
	data, _ := files.ReadText(path, MaxKeyFileBytes)
	signer, err := ssh.ParsePrivateKey(textfile.FirstPEM(data))
	locked, _ := errors.AsType[*ssh.PassphraseMissingError](err)
	switch {
	case err == nil:
		return ssh.FingerprintSHA256(signer.PublicKey())
	case locked != nil && locked.PublicKey != nil:
		return ssh.FingerprintSHA256(locked.PublicKey)
	}
	return ""
}

// AddTo signs an envelope once the person agrees, or attaches the signature made elsewhere.
func (f *SignatureFlags) AddTo(ctx context.Context, c *console.Console, envelope []byte) ([]byte, error) {
	signed, err := f.AddToAll(ctx, c, [][]byte{envelope})
	if err != nil {
		return nil, err
	}
	return signed[0], nil
}

// AddToAll is like AddTo, but takes any number of writs, which get the same signature.
func (f *SignatureFlags) AddToAll(ctx context.Context, c *console.Console, envelopes [][]byte) ([][]byte, error) {
	if f.attach != "" {
		return f.attachTo(envelopes)
	}
	if err := c.Agree(ctx, f.yes, "Add your signature?"); err != nil {
		return nil, err
	}
	signer, done, err := f.Open(ctx, c)
	if err != nil {
		return nil, err
	}
	defer done()

	var all [][]byte
	for batch := range slices.Chunk(envelopes, signedop.MaxBatch) {
		signed, err := cosignBatch(batch, signer)
		if err != nil {
			return nil, err
		}
		all = append(all, signed...)
	}
	return all, nil
}

func cosignBatch(envelopes [][]byte, signer signedop.Signer) ([][]byte, error) {
	if len(envelopes) > 1 {
		return signedop.CosignBatch(envelopes, signer)
	}
	signed, err := signedop.Cosign(envelopes[0], signer)
	return [][]byte{signed}, err
}

// WritePAE writes the bytes to sign to a file. It shows res as JSON, or the next steps. The writ command then attaches the signature.
func (f *SignatureFlags) WritePAE(c *console.Console, pae []byte, namespace, command string, res any) error {
	if err := files.WriteNew(f.PAE, pae, 0o600); err != nil {
		return err
	}
	return c.Show(res, func(w io.Writer) {
		fmt.Fprintf(w, "%s: the bytes to sign.\n%s", f.PAE, signElsewhere(namespace, f.PAE, command))
	})
}

// signElsewhere returns the commands for signing with OpenSSH.
func signElsewhere(namespace, pae, command string) string {
	return fmt.Sprintf("Next: ssh-keygen -Y sign -n %s -f KEY %s\n      writ %s --attach %s --key-pub KEY.pub\n",
		namespace, files.ShellWord(pae), command, files.ShellWord(pae+".sig"))
}

func (f *SignatureFlags) attachTo(envelopes [][]byte) ([][]byte, error) {
	format, err := signedop.ParseFormat(f.Format)
	if err != nil {
		return nil, console.Usagef("--%v", err)
	}

	line, err := files.ReadPublicKey(f.keyPub)
	if err != nil {
		return nil, err
	}
	key, err := signedop.ParseKey(line, format)
	if err != nil {
		return nil, fmt.Errorf("public key file %s: %s", f.keyPub, op.WithoutField(err))
	}
	if f.origin != "" {
		if key, err = key.WithOrigins([]string{f.origin}); err != nil {
			return nil, console.Usagef("--origin: %s", op.WithoutField(err))
		}
	}

	sig, err := readSignature(f.attach)
	if err != nil {
		return nil, err
	}
	if format == signedop.SSH && !bytes.HasPrefix(sig, []byte("-----BEGIN")) && !bytes.HasPrefix(sig, []byte("SSHSIG")) {
		return nil, fmt.Errorf("signature file %s: it holds no signature: "+
			"give the file that ssh-keygen -Y sign wrote, usually named .sig", f.attach)
	}

	var signed [][]byte
	if len(envelopes) > 1 {
		signed, err = signedop.AttachBatch(envelopes, key, sig)
	} else {
		signed = make([][]byte, 1)
		signed[0], err = signedop.Attach(envelopes[0], key, sig)
	}
	if err != nil {
		return nil, fmt.Errorf("signature file %s: %w", f.attach, err)
	}
	return signed, nil
}

// readSignature reads a signature, armored as by ssh-keygen or in bare bytes.
func readSignature(path string) ([]byte, error) {
	data, err := files.Read(path, MaxKeyFileBytes)
	if err != nil {
		return nil, err
	}
	text := data
	if plain, err := textfile.DecodePlain(data); err == nil {
		text = textfile.FirstPEM(plain)
	}
	switch block, _ := pem.Decode(text); {
	case len(bytes.TrimSpace(text)) == 0:
		return nil, fmt.Errorf("signature file %s: the file is empty", path)
	case !bytes.HasPrefix(text, []byte("-----BEGIN")):
		return data, nil
	case block == nil:
		return nil, fmt.Errorf("signature file %s: damaged or cut off: copy all of it, from -----BEGIN to -----END", path)
	}
	return text, nil
}

// ReadPublicKey parses a public key or reads its file.
func ReadPublicKey(given string) (line string, key signedop.Key, err error) {
	if line = strings.TrimSpace(given); !IsKeyLine(line) {
		if line, err = files.ReadPublicKey(given); err != nil {
			return "", key, err
		}
	}
	key, err = signedop.ParseKey(line, signedop.SSH)
	return line, key, err
}

// IsKeyLine reports whether the text is a public key instead of a file name.
func IsKeyLine(key string) bool {
	kind, rest, _ := strings.Cut(key, " ")
	return rest != "" && (strings.HasPrefix(kind, "ssh-") || strings.HasPrefix(kind, "sk-"))
}
