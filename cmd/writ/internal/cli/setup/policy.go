package setup

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"strings"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/thisnode"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/signedop"
)

// setupPolicy enrols the first person unless the policy has people or roles. It returns the quoted
// path of their private key.
func (a *app) setupPolicy(ctx context.Context, c *config.Config, f setupFlags) (private string, err error) {
	policy, err := openPolicy(ctx, c, f.policy)
	if err != nil {
		return "", err
	}
	path := policy.Path
	if !policy.isEmpty() {
		a.Say("The policy %s names people or roles already and stays as it is.", path)
		return privateKey(f.key), nil
	}

	key, err := a.publicKey(ctx, f.key, "")
	if err != nil {
		return "", err
	}

	name := f.person
	if name == "" && a.CanAsk() {
		usual := currentUserName()
		if usual == "root" || usual == "" { // sudo hides the person's name
			usual = cmp.Or(nameInKey(key), usual)
		}
		name, err = a.Answer(ctx, "person", "", "Your name, as it goes on record", usual, checkName)
		if err != nil {
			return "", err
		}
	}

	person, err := readFirstPerson(name, key, f.vmids)
	if err != nil {
		return "", err
	}
	if err := person.enrolIn(policy.Change); err != nil {
		return "", err
	}
	a.Say("Enrolled %s in %s, with the key %s.\n%s", person.name, path, person.key.Fingerprint, person.ordersAlone())
	return privateKey(key), nil
}

func (p policyDraft) isEmpty() bool {
	doc := p.Document()
	return len(doc.People) == 0 && len(doc.Roles) == 0
}

// privateKey returns the path of a public key's private key.
func privateKey(public string) string {
	if public == "" || writfile.IsKeyLine(public) {
		return "KEY"
	}
	return files.ShellQuote(strings.TrimSuffix(public, ".pub"))
}

// Answers of a user who has no SSH key.
const (
	passkeyInstead = "passkey"
	newKeyInstead  = "new"
)

// usualKey returns the file of the user's public key, or "". It never returns the cluster's own key.
func usualKey() string {
	home := writfile.PersonalFolder()
	if home == "" {
		return ""
	}
	for _, name := range []string{"id_ed25519.pub", "id_ed25519_sk.pub", "id_rsa.pub"} {
		path := filepath.Join(home, ".ssh", name)
		if line, _, _ := writfile.ReadPublicKey(path); files.Stat(path) != nil && !thisnode.IsClusterKey(line, nil) {
			return path
		}
	}
	return ""
}

// publicKey asks for the user's public key. It also accepts the answer instead, unless that is empty.
func (a *app) publicKey(ctx context.Context, given, instead string) (string, error) {
	home, usual := writfile.PersonalFolder(), usualKey()
	if given == "" && !a.CanAsk() {
		given = usual
	}
	question := map[string]string{ //nolint:gosec // no credentials
		"":             "Your public SSH key: its file, or the line itself",
		passkeyInstead: "Your public SSH key, or passkey to make one in a browser",
		newKeyInstead:  "Your public SSH key: its file, the line itself, or new to make one",
	}[instead]
	return a.Answer(ctx, "key", given, question, cmp.Or(usual, instead), func(typed string) (string, error) {
		if instead != "" && typed == instead {
			return typed, nil
		}
		if typed == "" {
			return "", errors.New("a key is needed to sign with; make one with writ keygen, ideally not on the service's machine")
		}
		if given == "" {
			typed = typedPath(typed, home)
		}
		_, _, err := writfile.ReadPublicKey(typed)
		return typed, err
	})
}

// nameInKey returns the user in a key's comment, such as alice@laptop, or "".
func nameInKey(key string) string {
	line, _, err := writfile.ReadPublicKey(key)
	words := strings.Fields(line)
	if err != nil || len(words) < 3 {
		return ""
	}
	name, _, _ := strings.Cut(words[2], "@")
	if signedop.CheckName(name) != nil {
		return ""
	}
	return name
}

// typedPath resolves quotes and ~ in a typed or pasted path.
func typedPath(typed, home string) string {
	if quote := typed[:min(1, len(typed))]; len(typed) > 1 && strings.ContainsAny(quote, `'"`) && strings.HasSuffix(typed, quote) {
		typed = typed[1 : len(typed)-1]
	}
	if rest, ok := strings.CutPrefix(typed, "~/"); ok && home != "" {
		return filepath.Join(home, rest)
	}
	return typed
}
