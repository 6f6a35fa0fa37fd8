package doctor

import (
	"context"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
)

// listBypass lists who can destroy guests without a writ, and prints firewall rules against that. emergency may be zero.
func listBypass(ctx context.Context, c *console.Console, o Options, emergency netip.Addr) error {
	dr, done, err := open(c, o)
	if err != nil {
		return err
	}
	for _, e := range dr.missingFiles {
		if e.Key == pvehost.TokenFileKey || e.Key == pvehost.CAFileKey {
			done()
			return e
		}
	}
	ctx = dr.skipSilentNodes(ctx)
	now, err := dr.host.Time(ctx) // by which the host judges what has expired
	if err != nil {
		now = dr.now()
	}
	b, err := dr.host.Access.Bypass(ctx, now, dr.progress)
	if err != nil {
		done()
		return err
	}
	f := dr.proposeFirewall(ctx, emergency)
	unprotected := dr.findUnprotected(ctx)
	done()
	if err := markHidden(dr.conf, b.Holders); err != nil {
		return err
	}
	shown := struct {
		access.Bypass

		Firewall   firewall   `json:"firewall"`
		Protection protection `json:"protection"`
	}{b, f, unprotected}
	colours := palette(console.IsColoured(c.Out))
	return c.ShowCheck(shown, b.Complete, func(w io.Writer) {
		bypassText(console.SafeWriter{W: w}, colours, b, f)
		unprotected.text(console.SafeWriter{W: w})
	})
}

// markHidden marks tokens whose secrets only writ has: their clients can only use the gateway. That
// closes the bypass, unless the gateway lets them create another credential.
func markHidden(c *config.Config, holders []access.Holder) error {
	named, err := c.ReadGatewayClients()
	if err != nil {
		return err
	}
	for _, client := range named.Clients {
		for i := range holders {
			if client.Secret == "" || client.Credential != holders[i].Who {
				continue
			}
			holders[i].Gateway = client.Name
			if !makesCredentials(holders[i], holders) {
				holders[i].Close = nil
			}
		}
	}
	return nil
}

// makesCredentials reports whether a token or user can create another credential through the
// gateway.
func makesCredentials(h access.Holder, all []access.Holder) bool {
	if access.GainsRights(h.By) {
		return true
	}
	if h.As == "" {
		return false
	}
	// The token has all rights of its user.
	return slices.ContainsFunc(all, func(user access.Holder) bool {
		return user.Who == h.As && makesCredentials(user, all)
	})
}

// bypassText prints who can do what, and the responsible entries of the host's access control.
func bypassText(w console.SafeWriter, p palette, b access.Bypass, f firewall) {
	fmt.Fprint(w, "Who can destroy something without a writ:\n\n")
	active := 0
	for _, h := range b.Holders {
		holderText(w, p, h)
		if h.State == access.HolderActive && (h.Gateway == "" || len(h.Close) > 0) {
			active++
		}
	}
	fmt.Fprint(w, "A tool can't bypass the gateway if only writ has the secret of its token (writ gateway client add --help).\n\n")

	fmt.Fprint(w, "writ itself:\n\n")
	for _, h := range b.Own {
		holderText(w, p, h)
	}
	if len(b.Own) == 0 {
		fmt.Fprint(w, "  none of its users or tokens were found\n\n")
	}
	if len(b.Spare) > 0 {
		fmt.Fprintf(w, "These rights of writ's API token can go: %s.\n"+
			"The service user can read in its place. writ doctor prints the commands.\n\n",
			strings.Join(b.Spare, ", "))
	}

	if len(b.Attempts) > 0 {
		fmt.Fprint(w, "Valid tokens of attempts:\n\n")
	}
	for _, h := range b.Attempts {
		holderText(w, p, h)
	}

	fmt.Fprintf(w, "%s besides writ and its attempts, %d of them valid; %s of attempts that have expired.\n",
		console.Count(len(b.Holders), "user or token", "users and tokens"), active, console.Count(b.Spent, "token", "tokens"))
	fmt.Fprint(w, "\n")
	f.text(w, b.FirewallEditors)
	for _, u := range b.Unread {
		fmt.Fprint(w.W, p.paint(colourOf(Fail), "not complete"))
		fmt.Fprintf(w, ": %s\n", u)
	}
}

func holderText(w console.SafeWriter, p palette, h access.Holder) {
	fmt.Fprintf(w, "  %s", h.Who)
	switch {
	case h.State != access.HolderActive:
		fmt.Fprint(w, " (")
		fmt.Fprint(w.W, p.paint(colourOf(Warn), string(h.State)))
		fmt.Fprint(w, ")")
	case h.Expires != nil:
		fmt.Fprintf(w, " (until %s)", console.Time(*h.Expires))
	}
	fmt.Fprint(w, "\n")

	if h.Gateway != "" {
		fmt.Fprintf(w, "    only writ has its secret: client %s has another one, which only works at the gateway\n", h.Gateway)
		if len(h.Close) > 0 {
			fmt.Fprint(w, "    but with its rights the client can create another credential\n")
		}
	}
	switch h.As {
	case "":
	case "root@pam":
		fmt.Fprint(w, "    all that root@pam can, except what only root@pam itself may do, such as wiping disks\n")
	default:
		fmt.Fprintf(w, "    all that %s can: the token is not separated from its user\n", h.As)
	}

	for _, g := range h.By {
		by := ""
		if g.Group != "" {
			by = ", by group " + g.Group
		}
		fmt.Fprintf(w, "    by %s %s%s\n", g.Path, g.Role, by)
		for _, l := range g.Lets {
			name := strings.Join(l.Privileges, ", ")
			if name != "" {
				name = " (" + name + ")"
			}
			fmt.Fprintf(w, "      %s%s%s\n", l.What, objectsText(l), name)
		}
	}

	if strings.Contains(h.Who, "!") { // people need their rights at the gateway
		for _, command := range h.Close {
			fmt.Fprintf(w, "    if its tool doesn't need this, not even at the gateway: %s\n", command)
		}
	}
	fmt.Fprint(w, "\n")
}

// objectsText lists the objects that a power is about.
func objectsText(l access.Power) string {
	if len(l.On) == 1 && l.On[0] == "/" {
		return ""
	}
	text := ": " + strings.Join(l.On, ", ")
	if len(l.Except) > 0 {
		text += " but not " + strings.Join(l.Except, ", ")
	}
	return text
}
