package setup

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/mail"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/notify"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/notice"
)

// recipientName names the recipient under notify that setup maintains. It leaves all others alone.
const recipientName = "approvers"

const noticesText = `
writ can tell you when a request waits for your approval:

  ntfy                   in the app ntfy, on a new topic at the public ntfy.sh
  https://SERVER/TOPIC   in the app ntfy, on a topic of your own
  NAME@DOMAIN            by mail
  none                   no notices
`

// askNotices asks where notices go.
func (g *guide) askNotices(ctx context.Context) error {
	if g.f.notices == "" && !g.prompts("notices") {
		return nil
	}

	if g.f.notices == "" {
		g.Say("%s", noticesText)
	}
	usual := none
	if len(g.conf.Notify) > 0 {
		usual = unchanged
	}
	to, err := g.Answer(ctx, "notices", g.f.notices, "Notices", usual, parseRecipient)
	if err != nil || to == unchanged {
		return err
	}
	g.f.notices = to

	entry := ""
	if strings.Contains(to, "://") {
		entry, err = g.ntfyEntry(to)
	} else if to != none {
		entry, err = g.mailEntry(ctx, recipientName, to)
	}
	if err != nil {
		return err
	}
	return g.setRecipient(recipientName, entry)
}

// setRecipient replaces or adds an entry under notify. An empty entry removes it.
func (g *guide) setRecipient(name, entry string) error {
	c, err := g.loadDraft() // an earlier answer may have moved the entries
	if err != nil {
		return err
	}
	if entry != "" {
		g.withoutNotices = cmp.Or(g.withoutNotices, g.config.Text) // only recipients change the configuration from here on
		g.untested = append(g.untested, name)
	}
	switch i := slices.IndexFunc(c.Notify, func(n config.Notify) bool { return n.Name == name }); {
	case i < 0 && entry != "":
		g.config.Add(entry, "notify")
	case i < 0:
	case entry == "" && len(c.Notify) == 1:
		g.config.Set("", "notify")
	default:
		g.config.Set(entry, "notify", i)
	}
	return nil
}

// parseRecipient returns none, unchanged, the address of a topic, or a mail address.
func parseRecipient(typed string) (string, error) {
	switch word := strings.ToLower(typed); {
	case word == none || word == "no":
		return none, nil
	case word == unchanged:
		return unchanged, nil
	case word == "ntfy": // everyone who knows the topic can read it
		return "https://ntfy.sh/writ-" + strings.ToLower(rand.Text()), nil
	case strings.Contains(typed, "/"):
		if !strings.Contains(typed, "://") {
			typed = "https://" + typed
		}
		_, err := notify.Ntfy(typed, "", nil)
		return typed, err
	}
	address, err := mail.ParseAddress(typed)
	if err != nil {
		return "", fmt.Errorf("%q is neither ntfy, nor the address of a topic, nor one mail address", typed)
	}
	return address.Address, nil
}

func (g *guide) ntfyEntry(topic string) (string, error) {
	entry := fmt.Sprintf("name: %s\ntype: ntfy\nurl_file: %s", recipientName, g.planSecret(g.secrets, "ntfy-address", topic))
	g.Say("Subscribe to this topic in the app ntfy now, to get the test:\n\n  %s\n", topic)
	if g.f.noticesSecret == "" {
		return entry, nil
	}
	token, err := files.ReadToken(g.f.noticesSecret)
	if err != nil {
		return "", console.Usagef("--notices-secret-file: %w", err)
	}
	return entry + "\nsecret_file: " + g.planSecret(g.secrets, "ntfy-token", string(token)), nil
}

func parseMailServer(typed string) (string, error) {
	if _, _, err := net.SplitHostPort(typed); err != nil {
		typed = net.JoinHostPort(typed, "587")
	}
	if strings.ContainsAny(typed, "/ ") {
		return "", fmt.Errorf("%q is not a host and port, such as mail.example.org:587", typed)
	}
	return typed, nil
}

func (g *guide) mailEntry(ctx context.Context, name, to string) (string, error) {
	server, err := g.answerOr(ctx, "mail-server", g.f.mailServer, "Mail server", "localhost:25", parseMailServer)
	if err != nil {
		return "", err
	}
	g.f.mailServer = server

	user := g.f.mailUser
	if user == "" && g.asks && !strings.HasPrefix(server, "localhost:") {
		if user, err = g.Ask(ctx, "User name at that server", none); err != nil {
			return "", err
		}
		g.f.mailUser = user
	}

	from := to // servers mostly reject senders of other domains
	if strings.Contains(user, "@") {
		from = user
	}
	entry := fmt.Sprintf("name: %s\ntype: mail\nmail:\n  server: %q\n  from: %q\n  to: [%q]",
		name, server, cmp.Or(g.f.mailFrom, from), to)
	if user == "" || user == none {
		return entry, nil
	}

	if g.mailPassword == nil {
		g.mailPassword, err = g.askMailPassword(ctx, user)
	}
	file := "mail-password"
	if name != recipientName {
		file = name + "-" + file
	}
	return fmt.Sprintf("%s\n  user: %q\nsecret_file: %s", entry, user, g.planSecret(g.secrets, file, string(g.mailPassword))), err
}

func (g *guide) askMailPassword(ctx context.Context, user string) (password []byte, err error) {
	if g.f.noticesSecret == "" && g.asks {
		password, err = g.AskSecret(ctx, "Password of "+user+" at that server: ")
	} else if password, err = files.ReadSecret(g.f.noticesSecret); err != nil {
		err = console.Usagef("--notices-secret-file must hold the password of %s: %w", user, err)
	}
	if err == nil && len(password) == 0 {
		err = console.Usagef("the password of %s is needed", user)
	}
	return password, err
}

// planSecret plans a file with a secret, beside the host's, and returns its path for the configuration.
func (g *guide) planSecret(planned map[string]string, name, secret string) string {
	if filepath.Base(filepath.Dir(g.conf.Host.Proxmox.TokenSecretFile)) == credentialsFolder {
		name = credentialsFolder + "/" + name
	}
	if path := filepath.Join(filepath.Dir(g.f.config), name); !files.Holds(path, secret) {
		planned[path] = secret
	}
	return name
}

// testNotices sends a test to the recipient that was named, and drops that answer if the test fails. A recipient that
// works is then not replaced by one that doesn't.
func (g *guide) testNotices(ctx context.Context) {
	if g.withoutNotices == "" {
		return
	}
	if err := g.sendTestNotice(ctx); err != nil {
		g.config.Text = g.withoutNotices
		clear(g.secrets)
		g.warn("the test notice was not sent, so the answer about notices was not saved: %v\n"+
			"Run writ setup again to correct it. If the server demands a token, add --notices-secret-file", err)
		return
	}
	g.Say("Sent a test notice.")
}

func (g *guide) sendTestNotice(ctx context.Context) (err error) {
	c, err := g.loadDraft()
	if err != nil {
		return err
	}
	c.Notify = slices.DeleteFunc(c.Notify, func(n config.Notify) bool { return !slices.Contains(g.untested, n.Name) })

	// The new secrets aren't in their files yet. Only this user can read the folder.
	folder, err := os.MkdirTemp("", "writ-setup-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(folder)) }()

	for path, secret := range g.secrets {
		staged := filepath.Join(folder, filepath.Base(path))
		if err := files.WriteNew(staged, []byte(secret+"\n"), 0o600); err != nil {
			return err
		}
		for i := range c.Notify {
			for _, file := range []*string{&c.Notify[i].URLFile, &c.Notify[i].SecretFile} {
				if filepath.Base(*file) == filepath.Base(path) {
					*file = staged
				}
			}
		}
	}

	recipients, err := c.Recipients(g.Now)
	for _, r := range recipients {
		err = errors.Join(err, r.Send(ctx, notice.OfTest(c.Agent, r.Name, g.Now()), c.Serve.LinkedPage()))
	}
	return err
}
