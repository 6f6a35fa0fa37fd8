package signing

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/signedop"
)

type keygenFlags struct {
	out, format, person, passphraseFile string
	noPassphrase                        bool
}

// A keygenResult is the output of keygen. It doesn't contain the private key.
type keygenResult struct {
	Private     string `json:"private_key_file"`
	PublicFile  string `json:"public_key_file"`
	Public      string `json:"public_key"`
	Fingerprint string `json:"fingerprint"`
	Format      string `json:"format"`
	Person      string `json:"person"`
	Encrypted   bool   `json:"encrypted"`
	Policy      string `json:"policy_snippet"`
}

func newKeygenCmd(a *app) *cobra.Command {
	var f keygenFlags
	cmd := &cobra.Command{
		Use:   "keygen --out FILE",
		Short: "Make a key to sign with",
		Long: `Makes an Ed25519 key pair: the private key in OpenSSH's format in FILE (readable only for you),
the public one in FILE.pub. ssh-keygen and ssh-agent accept them. Existing files are kept.

The policy lists the format of the key's signatures: ssh (as from ssh-keygen -Y sign) suits
people, raw (64 bytes) suits programs in languages without SSH signatures.`,
		Example: `  writ keygen --out ~/.ssh/writ_alice --person alice
  ssh-keygen -t ed25519-sk -O verify-required   # better: a key on a FIDO token`,
		Args: console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := console.OneOf(cmd, "passphrase-file", "no-passphrase"); err != nil {
				return err
			}

			made, err := a.makeKey(cmd.Context(), f)
			if err != nil {
				return err
			}
			return a.Show(made, made.text)
		},
	}

	fl := cmd.Flags()
	fl.StringVarP(&f.out, "out", "o", "", "file for the private key (required)")
	fl.StringVar(&f.format, "format", "ssh", "how the key signs: ssh or raw")
	fl.StringVar(&f.person, "person", "", "whose key it is, as named in the policy (default: your login name)")
	fl.StringVar(&f.passphraseFile, "passphrase-file", "", "file whose one line encrypts the private key")
	fl.BoolVar(&f.noPassphrase, "no-passphrase", false, "leave the private key unencrypted")
	return cmd
}

// makeKey creates a key pair and its two files.
func (a *app) makeKey(ctx context.Context, f keygenFlags) (made keygenResult, err error) {
	if f.out == "" {
		return made, console.Usagef("--out is required: the file for the private key")
	}
	format, err := signedop.ParseFormat(f.format)
	if err != nil {
		return made, console.Usagef("--%v", err)
	}
	if f.person == "" {
		f.person = console.LoginName()
	}
	if err := signedop.CheckName(f.person); err != nil {
		return made, console.Usagef("--person: %v", err)
	}
	pubFile := f.out + ".pub"
	if err := files.CheckNew(f.out, pubFile); err != nil {
		return made, err
	}
	passphrase, err := a.newPassphrase(ctx, f)
	if err != nil {
		return made, err
	}

	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return made, fmt.Errorf("generate key: %w", err)
	}
	line, err := writfile.PublicLine(public, f.person)
	if err != nil {
		return made, err
	}
	key, err := signedop.ParseKey(line, format)
	if err != nil {
		return made, err
	}
	if err := writfile.WritePrivateKey(f.out, private, f.person, passphrase); err != nil {
		return made, err
	}
	if err := files.WriteNew(pubFile, []byte(line+"\n"), 0o644); err != nil {
		// A private key without its public half is useless.
		_ = os.Remove(f.out)
		return made, err
	}

	return keygenResult{
		Private: f.out, PublicFile: pubFile, Public: line, Fingerprint: key.Fingerprint, Format: format.String(),
		Person: f.person, Encrypted: len(passphrase) > 0, Policy: config.Enrolment(f.person, line, format),
	}, nil
}

func (r keygenResult) text(w io.Writer) {
	protection := "encrypted with your passphrase"
	if !r.Encrypted {
		protection = "NOT encrypted: anyone who can read the file can sign"
	}
	fmt.Fprintf(w, "Private key  %s (%s)\nPublic key   %s\nFingerprint  %s\n\n",
		r.Private, protection, r.PublicFile, r.Fingerprint)
	fmt.Fprintf(w, "For the policy file (writ init --key puts it into a new one). "+
		"Check the fingerprint\nwith its owner before anyone signs:\n\n%s", r.Policy)
}

// newPassphrase returns the passphrase for a new key, or nil for none.
func (a *app) newPassphrase(ctx context.Context, f keygenFlags) ([]byte, error) {
	switch {
	case f.noPassphrase:
		return nil, nil
	case f.passphraseFile != "":
		meanings, err := files.ReadPassphrases(f.passphraseFile)
		if err != nil {
			return nil, err
		}
		if !utf8.Valid(meanings[0]) {
			fmt.Fprintf(a.Err, "%s is not saved as UTF-8: "+
				"only this file can decrypt the key, because its passphrase can't be typed.\n", f.passphraseFile)
		}
		return meanings[0], nil
	case !a.CanAsk():
		return nil, console.Usagef("standard input is not a terminal, so the passphrase can't be typed: " +
			"use --passphrase-file or --no-passphrase")
	}

	first, err := a.AskSecret(ctx, "Passphrase for the new key (empty for none): ")
	if err != nil {
		return nil, err
	}
	second, err := a.AskSecret(ctx, "The same passphrase again: ")
	if err != nil {
		return nil, err
	}
	if !bytes.Equal(first, second) {
		return nil, fmt.Errorf("the passphrases differ; no key was made")
	}
	return first, nil
}
