package doctor

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	httpclient "github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
)

// protection lists the guests that people should think of protecting. writ doesn't set the flag itself: it blocks ordinary work, and
// the recycle bin and the fence use it, too.
type protection struct {
	Unprotected []unprotectedGuest `json:"unprotected"`
	// Notes say why the list may be too short or too long.
	Notes []string `json:"notes,omitempty"`
}

type unprotectedGuest struct {
	Type    op.GuestType `json:"type"`
	VMID    int          `json:"vmid"`
	Name    string       `json:"name,omitempty"`
	Command string       `json:"command"` // protects it, on any node
}

// findUnprotected leaves out templates, whose clones can inherit the flag, and the guests of programs, which would see it as drift.
func (dr *doctor) findUnprotected(ctx context.Context) protection {
	dr.progress("look for unprotected guests")
	p := protection{Unprotected: []unprotectedGuest{}}
	guests, err := dr.host.NamedGuests(ctx)
	if err != nil {
		p.Notes = append(p.Notes, fmt.Sprintf("the guests can't be listed: %v", err))
	}
	if len(guests) == 0 {
		return p
	}

	made, err := dr.madeByPrograms(ctx)
	if err != nil {
		p.Notes = append(p.Notes, "the service can't be asked which guests programs have made, so those are listed, too")
	}

	for _, g := range guests {
		c, err := dr.host.PeekConfig(ctx, op.Target{Node: g.Node, Guest: &g.Guest})
		isSame := func(other client.Guest) bool { return client.GuestOf(c.Seen).Compare(other) == op.MatchSame }
		switch {
		case err != nil:
			p.Notes = append(p.Notes, fmt.Sprintf("guest %d can't be read", g.Guest.VMID))
		case c.Seen.Found && !c.Seen.Protection && !c.Seen.Template && !slices.ContainsFunc(made[g.Guest.VMID], isSame):
			p.Unprotected = append(p.Unprotected, unprotectedGuest{
				Type: g.Guest.Type, VMID: g.Guest.VMID, Name: c.Seen.Name,
				Command: fmt.Sprintf("pvesh set /nodes/%s/%s/%d/config --protection 1", g.Node, g.Guest.Type, g.Guest.VMID),
			})
		}
	}
	return p
}

// madeByPrograms returns the guests that tokens and named clients have made through the gateway, by VMID.
func (dr *doctor) madeByPrograms(ctx context.Context) (map[int][]client.Guest, error) {
	c, err := dr.service()
	if err != nil {
		return nil, err
	}
	made := make(map[int][]client.Guest)
	api := c.API()
	api.OnRetry = func(err error, _ time.Duration) error { return err }
	for e, err := range api.Events(ctx, httpclient.EventQuery{Types: []string{client.TypeMadeGuest}}) {
		if err != nil || e.CaughtUp {
			return made, err
		}
		event, ok := e.Value.(*client.MadeGuest)
		if !ok {
			return made, fmt.Errorf("event %d of %s can't be read", e.Revision, e.Stream)
		}
		if isLogin := strings.Contains(event.Client, "@") && !strings.Contains(event.Client, "!"); !isLogin {
			made[event.Guest.VMID] = append(made[event.Guest.VMID], event.Guest)
		}
	}
	return made, nil
}

func (p protection) text(w io.Writer) {
	if len(p.Unprotected) == 0 && len(p.Notes) == 0 {
		return
	}
	fmt.Fprintf(w, "\n%s\nThese guests are unprotected:\n\n", notice.ProtectionAdvice)
	for _, g := range p.Unprotected {
		line := g.Command
		if g.Name != "" {
			line += "  # " + console.OneLine(g.Name)
		}
		fmt.Fprintf(w, "  %s\n", line)
	}
	for _, note := range p.Notes {
		fmt.Fprintf(w, "  (%s)\n", note)
	}
	fmt.Fprint(w, "\nProtection also blocks restoring over a guest, detaching or deleting its disks, removing a CD drive, and changing a\n"+
		"container's mount points. Removing it needs approval. It doesn't stop a rollback, which can even remove it.\n")
}
