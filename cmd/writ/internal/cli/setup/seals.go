package setup

import (
	"context"
	"fmt"
	"net/mail"
	"slices"
	"strings"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/notice"
)

// auditorName names the recipient under notify that gets the seals.
const auditorName = "auditor"

// parseAuditor returns none, or a mail address.
func parseAuditor(typed string) (string, error) {
	if word := strings.ToLower(typed); word == none || word == "no" {
		return none, nil
	}
	address, err := mail.ParseAddress(typed)
	if err != nil {
		return "", fmt.Errorf("%q is neither one mail address, nor none", typed)
	}
	return address.Address, nil
}

// planSeals puts --seals into the configuration.
func (g *guide) planSeals(ctx context.Context) error {
	to, _ := parseAuditor(g.f.seals) // checkAnswers has checked it
	if to == none {
		return g.setRecipient(auditorName, "")
	}
	if err := g.reuseMailAccount(); err != nil {
		return err
	}
	entry, err := g.mailEntry(ctx, auditorName, to)
	if err != nil {
		return err
	}
	return g.setRecipient(auditorName, entry+"\nof: ["+string(notice.Seal)+"]")
}

// reuseMailAccount takes the account of a recipient that works, unless the flags name one.
func (g *guide) reuseMailAccount() (err error) {
	i := slices.IndexFunc(g.conf.Notify, func(n config.Notify) bool { return n.Type == "mail" })
	if i < 0 || g.f.mailServer != "" || g.f.mailUser != "" {
		return nil
	}
	n := g.conf.Notify[i]
	g.f.mailServer, g.f.mailUser = n.Mail.Server, none
	if g.f.mailFrom == "" {
		g.f.mailFrom = n.Mail.From
	}
	if n.Mail.User != "" {
		g.f.mailUser = n.Mail.User
		g.mailPassword, err = files.ReadSecret(n.SecretFile)
	}
	return err
}
