package mcpserver

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/domain/op"
)

const (
	maxGuests = 20 // on a page
	// maxReads is how many guests are read at a time, and readTime limits the reads of a page.
	maxReads = 4
	readTime = 30 * time.Second
)

type findInput struct {
	Search string `json:"search,omitempty" jsonschema:"a number such as 105, or a part of a name or tag; without it, all guests match"`
	After  int    `json:"after,omitempty" jsonschema:"for the next page: next_after of the last answer"`
}

type guest struct {
	Type      op.GuestType `json:"type"`
	VMID      int          `json:"vmid"`
	Node      string       `json:"node"`
	State     guestState   `json:"state"`
	Size      *int64       `json:"size_bytes,omitempty"`
	Created   time.Time    `json:"created,omitzero" jsonschema:"left out if it is unknown. A clone has the time of its original, so it can be much younger"`
	AgeDays   *int         `json:"age_days,omitempty" jsonschema:"whole days since created"`
	LastStart time.Time    `json:"last_start,omitzero" jsonschema:"left out if it is unknown, which doesn't mean that the guest is unused"`
	Unread    string       `json:"unread,omitempty" jsonschema:"why size, age and last start could not be read"`
	Untrusted untrusted    `json:"untrusted"`
}

type findOutput struct {
	Guests    []guest `json:"guests" jsonschema:"in the order of their numbers"`
	More      int     `json:"more,omitzero" jsonschema:"how many matches follow this page"`
	NextAfter int     `json:"next_after,omitzero" jsonschema:"pass it as after to get the next page"`
}

func (s *server) findGuest(ctx context.Context, _ *mcp.CallToolRequest, in findInput) (*mcp.CallToolResult, findOutput, error) {
	out := findOutput{Guests: []guest{}}
	var all ops.GuestList
	if err := s.service.Get(ctx, "/v1/guests", &all); err != nil {
		return nil, out, err
	}

	search := strings.ToLower(strings.TrimSpace(in.Search))
	matches := func(text string) bool { return strings.Contains(strings.ToLower(text), search) }
	found := 0
	for _, g := range all.Guests {
		if strconv.Itoa(g.VMID) != search && !matches(g.Name) && !slices.ContainsFunc(g.Tags, matches) {
			continue
		}
		found++
		switch {
		case g.VMID <= in.After:
		case len(out.Guests) == maxGuests:
			out.More++
			out.NextAfter = out.Guests[maxGuests-1].VMID
		default:
			out.Guests = append(out.Guests, guestOf(g))
		}
	}

	ctx, cancel := context.WithTimeout(ctx, readTime)
	defer cancel()
	var reads sync.WaitGroup
	for first := range maxReads {
		reads.Go(func() {
			for i := first; i < len(out.Guests); i += maxReads {
				out.Guests[i] = s.withDetails(ctx, out.Guests[i], found == 1)
			}
		})
	}
	reads.Wait()
	return nil, out, nil
}

// withDetails adds what the list of guests lacks. A guest that can't be read, as on a node that is off, stays in the answer.
func (s *server) withDetails(ctx context.Context, listed guest, notes bool) guest {
	var d ops.GuestDetail
	if err := s.service.Get(ctx, fmt.Sprintf("/v1/guests/%d", listed.VMID), &d); err != nil {
		listed.Unread = short(err.Error(), maxNotes)
		return listed
	}
	g := guestOf(d.Guest)
	g.Size = d.Size
	g.Created = d.Created
	g.LastStart = d.LastStart
	if !d.Created.IsZero() {
		g.AgeDays = new(max(0, int(time.Since(d.Created)/(24*time.Hour))))
	}
	if notes {
		g.Untrusted.Notes = short(d.Notes, maxNotes)
	}
	return g
}

func guestOf(g ops.Guest) guest {
	out := guest{
		Type:      op.GuestType(g.Type),
		VMID:      g.VMID,
		Node:      g.Node,
		State:     guestState(g.State),
		Untrusted: untrusted{Name: short(g.Name, maxName)},
	}
	for _, tag := range g.Tags[:min(len(g.Tags), 10)] {
		out.Untrusted.Tags = append(out.Untrusted.Tags, short(tag, maxName))
	}
	return out
}
