package setup

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"errors"
	"fmt"
	"path/filepath"

	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/signedop"
)

// A newKey is an SSH key for the first person that isn't written yet.
type newKey struct {
	path       string // of the private key
	line       string // the public key
	private    ed25519.PrivateKey
	passphrase []byte
}

// planKey prepares a new key for the first person, or reuses the one from an earlier setup.
func (g *guide) planKey(ctx context.Context) error {
	path := filepath.Join(writfile.PersonalFolder(), ".ssh", "writ_"+g.person)
	g.key = path + ".pub"
	if files.Stat(path) != nil && files.Missing(g.key) {
		if err := recoverPublicKey(path, g.person); err != nil {
			return err
		}
	}
	if files.Stat(path) != nil && files.Stat(g.key) != nil {
		g.Say("%s is there already, so it is used again.", path)
		return g.useKeyFile()
	}
	if err := files.CheckNew(path, g.key); err != nil {
		return err
	}

	if g.passphrase == nil {
		typed, err := g.askPassphrase(ctx)
		if err != nil {
			return err
		}
		g.passphrase = &typed
		if len(typed) == 0 {
			g.Say("Without a passphrase, every program that can read the key can approve.")
			g.explain("To add a passphrase later: ssh-keygen -p -f %s", files.ShellQuote(path))
		}
	}

	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return err
	}
	line, err := writfile.PublicLine(public, g.person)
	if err != nil {
		return err
	}

	g.newKey = &newKey{path: path, line: line, private: private, passphrase: *g.passphrase}
	g.policy.AddKey(g.person, gate.Key{Key: line, Format: signedop.SSH.String()})
	return nil
}

// recoverPublicKey writes the public half of a key, if an interrupted setup has only written the private one.
func recoverPublicKey(path, person string) error {
	text, err := files.Read(path, writfile.MaxKeyFileBytes)
	if err != nil {
		return err
	}

	var public ssh.PublicKey
	signer, err := ssh.ParsePrivateKey(text)
	if err == nil {
		public = signer.PublicKey()
	} else if locked, ok := errors.AsType[*ssh.PassphraseMissingError](err); ok {
		public = locked.PublicKey // OpenSSH's format doesn't encrypt it
	}
	if public == nil {
		return files.CheckNew(path)
	}

	line := fmt.Sprintf("%s %s\n", bytes.TrimSpace(ssh.MarshalAuthorizedKey(public)), person)
	return files.WriteNew(path+".pub", []byte(line), 0o644)
}

func (g *guide) askPassphrase(ctx context.Context) ([]byte, error) {
	for range console.Tries {
		first, err := g.AskSecret(ctx, "Passphrase for your new SSH key (empty for none): ")
		if err != nil || len(first) == 0 {
			return nil, err
		}
		second, err := g.AskSecret(ctx, "The same passphrase again: ")
		if err != nil || bytes.Equal(first, second) {
			return first, err
		}
		g.Say("The passphrases differ.")
	}
	return nil, errors.New("the passphrases differ, so no key was made")
}

func (k *newKey) signer() (signedop.Signer, error) {
	signer, err := ssh.NewSignerFromKey(k.private)
	if err != nil {
		return nil, err
	}
	return signedop.NewSSHSigner(signer)
}

// write creates both files of the key. Behind sudo, they belong to the user.
func (k *newKey) write(person string) error {
	if err := files.MakeFolder(filepath.Dir(k.path)); err != nil {
		return err
	}
	if err := writfile.WritePrivateKey(k.path, k.private, person, k.passphrase); err != nil {
		return err
	}
	return files.WriteNew(k.path+".pub", []byte(k.line+"\n"), 0o644)
}
