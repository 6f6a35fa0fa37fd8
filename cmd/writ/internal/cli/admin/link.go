package admin

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

// A linkView is the output about a new link to the web page.
type linkView struct {
	Name   string        `json:"name"`
	Scopes []route.Scope `json:"scopes"`
	Owner  string        `json:"owner,omitempty"`
	Link   string        `json:"link,omitempty"`
	File   string        `json:"link_file,omitempty"` // contains the link
	Until  time.Time     `json:"until"`               // the link expires

	Warnings []string `json:"warnings,omitempty"`
}

// createLink creates a link that signs a browser in as the caller of entry.
func (a *app) createLink(ctx context.Context, f tokenFlags, c *config.Config, entry config.TokenEntry) error {
	page, err := c.PageURL()
	if err != nil {
		return err
	}

	var link string
	out := secretFile{path: f.out}
	until := entry.Created.Truncate(time.Second).Add(route.LinkLifetime)
	entry, err = c.AddLink(page, entry, func(made string) error {
		link = made
		return out.save(link)
	})
	if err != nil {
		return out.discard(err)
	}

	v := linkView{
		Name:     entry.Name,
		Scopes:   entry.Scopes,
		Owner:    entry.Owner,
		File:     f.out,
		Until:    until,
		Warnings: append(ownerWarnings(c, entry.Owner), restartWarnings(ctx, c)...),
	}
	if f.out == "" {
		v.Link = link
		a.ShowsSecret = true
	}
	return a.Show(v, func(w io.Writer) { linkText(w, v) })
}

func linkText(w io.Writer, v linkView) {
	defer console.PrintWarnings(w, v.Warnings)
	link := v.Link
	if link == "" {
		link = "It is in " + v.File + " and nowhere else."
	}
	fmt.Fprintf(w, "%s signs in to the web page with this link, once, until %s:\n\n%s\n\n",
		v.Name, v.Until.Local().Format("15:04 MST"), link)
	fmt.Fprintf(w, "The browser that opens it may %s for 30 days, or until: writ token revoke %s\n", console.List(v.Scopes), v.Name)
}
