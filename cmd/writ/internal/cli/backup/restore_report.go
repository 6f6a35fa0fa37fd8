package backup

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/cmd/writ/internal/policychange"
	"github.com/writ-pve/writ/cmd/writ/internal/yamledit"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/restore"
)

// A restoreResult is the output of restore.
type restoreResult struct {
	Restored bool      `json:"restored"`
	Running  bool      `json:"running"` // systemd runs the service, and starts it at boot
	Ledger   string    `json:"ledger"`
	Audience string    `json:"audience"` // from now on
	Events   uint64    `json:"events"`
	MadeAt   time.Time `json:"backup_made_at"`
	Attempts []string  `json:"attempts"` // that the host remembers, and the backup lacks
	Self     []string  `json:"self_guests"`

	Closed       []closedRequest `json:"closed_requests"`
	Stranded     []restoredGuest `json:"stranded"`      // they were waiting, and stay until people decide
	KeptSince    []restoredGuest `json:"kept_since"`    // they have left the recycle bin since the backup
	UnknownMarks []restoredGuest `json:"unknown_marks"` // they have entered it since the backup
	Unread       []restoredGuest `json:"unread"`

	Keys   []validAccess `json:"keys"`
	Tokens []validAccess `json:"tokens"`

	policychange.Effect

	Page     string   `json:"page_advice,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
	Next     []string `json:"next,omitempty"` // commands
}

type closedRequest struct {
	ID          string   `json:"id"`
	Class       op.Class `json:"class"`
	Target      string   `json:"target"`
	RequestedBy string   `json:"requested_by"`
}

func (c closedRequest) String() string {
	return fmt.Sprintf("%s  %s %s, requested by %s", c.ID, c.Class, c.Target, c.RequestedBy)
}

type restoredGuest struct {
	Guest   string `json:"guest"` // such as qemu/100
	Name    string `json:"name,omitempty"`
	Node    string `json:"node"`
	Problem string `json:"problem,omitempty"` // why it can't be read
}

func (g restoredGuest) String() string {
	if g.Problem != "" {
		return fmt.Sprintf("%s on %s: %s", g.Guest, g.Node, g.Problem)
	}
	return fmt.Sprintf("%s (%s) on %s", g.Guest, g.Name, g.Node)
}

func restoredGuests(guests []restore.Guest) (all []restoredGuest) {
	for _, g := range guests {
		listed := restoredGuest{Guest: guestRef(g.Guest), Node: g.Node, Name: g.Seen.Name}
		if g.Unread != nil {
			listed.Problem = g.Unread.Error()
		}
		all = append(all, listed)
	}
	return all
}

// listChanges lists what has happened since the backup, and the requests that the service closes at its start.
func (r *restoration) listChanges(ctx context.Context, store *ledger.Ledger, since restore.Comparison) error {
	r.result.Attempts = since.Attempts
	r.result.Stranded, r.result.KeptSince = restoredGuests(since.Stranded), restoredGuests(since.KeptSince)
	r.result.UnknownMarks, r.result.Unread = restoredGuests(since.UnknownMarks), restoredGuests(since.Unread)
	r.result.Warnings = append(r.result.Warnings, since.Warnings()...)
	open, err := request.OpenInLedger(ctx, store)
	for _, n := range open {
		if h, err := request.Load(ctx, store, n); err != nil {
			r.warn("request %s can't be read, and can't run either: %v", n.Short(), err)
		} else if r.Now().Before(h.Order.ExpiresAt) {
			r.result.Closed = append(r.result.Closed, closedRequest{
				ID: n.Short(), Class: h.Order.Class, Target: h.Order.Target.String(), RequestedBy: h.Made.RequestedBy,
			})
		}
	}
	return err
}

// A validAccess is a key or a token that the restored service accepts.
type validAccess struct {
	Name string `json:"name"`
	What string `json:"what"`
}

func (v validAccess) String() string { return v.Name + "  " + v.What }

// listAccess lists the valid keys and tokens. The backup brings back those that were revoked after it.
func (r *restoration) listAccess() error {
	policy, err := config.ReadPolicy(r.conf.Policy.Path)
	if err != nil {
		return err
	}
	if _, err := policy.Compile(1); err != nil { // the service wouldn't start
		return err
	}

	people := policy.Document.People
	for _, name := range slices.Sorted(maps.Keys(people)) {
		for _, k := range people[name].Keys {
			if key, valid := config.ParseKey(k); valid && !config.WhyKeyDoesNotCount(r.Now(), k).Exists() {
				r.result.Keys = append(r.result.Keys, validAccess{
					name, strings.TrimSpace(key.Fingerprint + " " + k.Format + " " + k.Comment),
				})
			}
		}
	}

	add := func(name, format string, args ...any) {
		r.result.Tokens = append(r.result.Tokens, validAccess{name, fmt.Sprintf(format, args...)})
	}
	tokens, err := r.conf.AllTokens()
	if err != nil {
		return err
	}
	for _, t := range tokens {
		switch {
		case !t.Expires.IsZero() && !r.Now().Before(t.Expires):
		case t.SHA256 == op.Digest{}:
			add(t.Name, "may sign in to the page, with the scopes %s", yamledit.List(t.Scopes))
		default:
			add(t.Name, "token with the scopes %s", yamledit.List(t.Scopes))
		}
	}

	for _, c := range r.conf.Clients.Certificates {
		add(c.Name, "certificate with the scopes %s", yamledit.List(c.Scopes))
	}

	gateway, err := r.conf.ReadGatewayClients()
	if err != nil {
		return err
	}
	for _, c := range gateway.Clients {
		if c.Secret != "" {
			add(c.Name, "token for the gateway, as %s", c.Credential)
		}
	}
	return nil
}

func printList[T fmt.Stringer](w io.Writer, heading string, items []T) {
	if len(items) == 0 {
		return
	}
	fmt.Fprintf(w, "\n%s\n", heading)
	for _, item := range items {
		fmt.Fprintf(w, "  %s\n", item)
	}
}

func (r restoreResult) text(out io.Writer) {
	w := console.SafeWriter{W: out}
	fmt.Fprintf(w, "\nRestored ledger %s as of %s. Its audience is %s.\n", r.Ledger, backupTime(r.MadeAt), r.Audience)
	fmt.Fprintln(w, "Earlier writs and standing orders are void, and all browsers are signed out.\n"+
		"The ledger lacks what was destroyed since. The service adds the destroys that Proxmox VE still lists.")
	fmt.Fprintln(w, ledger.TellSubscribers)

	printList(w, "These requests are closed. Make them again if they are still wanted:", r.Closed)
	printList(w, "These guests were waiting. They stay until you keep them or request them again:", r.Stranded)
	printList(w, "These guests were kept after the backup. They stay kept:", r.KeptSince)
	printList(w, "These guests have the marks of the recycle bin, but aren't in the restored ledger.\n"+
		"writ never destroys them automatically. Once the service runs, writ bin lists them,\n"+
		"and you can keep them or request them again:", r.UnknownMarks)
	printList(w, "These guests could not be checked for the marks of the recycle bin.\n"+
		"The service checks them as soon as it can read them:", r.Unread)
	printList(w, "These keys are valid. If you revoked one after the backup, do that again:", r.Keys)
	printList(w, "These tokens are valid. If you revoked one after the backup, do that again:", r.Tokens)

	fmt.Fprintln(w)
	if r.Page != "" {
		fmt.Fprintf(w, "%s\n\n", r.Page)
	}
	console.PrintWarnings(w, r.Warnings)
	if r.Running {
		fmt.Fprintln(w, "The service is running, and starts at boot.")
	}
	if len(r.Next) > 0 {
		fmt.Fprintf(w, "Next:\n\n  %s\n", strings.Join(r.Next, "\n  "))
	}
}
