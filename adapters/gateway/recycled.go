package gateway

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/adapters/gateway/relay"
	"github.com/writ-pve/writ/adapters/gateway/reply"
	"github.com/writ-pve/writ/domain/op"
)

// Programs don't see the guests that they have put into the recycle bin: they would wait until such a guest is gone, or keep
// using it. People see them, because they sign in with tickets instead of API tokens.

// A Recycled is a guest in the recycle bin.
type Recycled struct {
	Client string // that removed it
	Guest  op.Guest
	Since  time.Time
}

// recycled caches the guests in the recycle bin.
type recycled struct {
	mu     sync.Mutex
	at     time.Time
	guests []Recycled
}

const (
	// recycledFor is how long a guest may stay hidden after it was kept.
	recycledFor = 5 * time.Second
	// callsFree is how long the client of a removed guest sees its VMID as free. Cluster API waits for that, and doesn't
	// reuse the VMID for this long.
	callsFree = 10 * time.Minute
)

// changed drops the cache after a call that may have changed the recycle bin.
func (s *recycled) changed() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.at = time.Time{}
}

func (g *Gateway) recycledNow(ctx context.Context) []Recycled {
	if g.cfg.Recycled == nil {
		return nil
	}
	g.recycled.mu.Lock()
	defer g.recycled.mu.Unlock()
	if now := g.cfg.Now(); now.Sub(g.recycled.at) >= recycledFor {
		g.recycled.at = now
		if guests, err := g.cfg.Recycled(ctx); err != nil {
			g.cfg.Log.Warn("the recycle bin can't be read, so programs may see guests that they have removed", "err", err)
		} else {
			g.recycled.guests = guests
		}
	}
	return g.recycled.guests
}

// hide answers calls about guests that the caller has removed. It reports whether it has answered.
func (g *Gateway) hide(w http.ResponseWriter, r *http.Request, c call.Call) bool {
	all := g.recycledNow(r.Context())
	at, one := guestIn(c)
	asksFor, _ := strconv.Atoi(c.Params.Get("vmid"))
	list := c.Reads() && (c.Path == "/cluster/resources" || listsGuests(c))
	number := c.Reads() && c.Path == "/cluster/nextid" && asksFor != 0
	if len(all) == 0 || !one && !list && !number {
		return false
	}
	who, err := g.cfg.Callers.Identify(r.Context(), r)
	if err != nil || !strings.Contains(who.AuthID, "!") {
		return false // the host answers
	}
	hidden := func(vmid int) bool {
		return slices.ContainsFunc(all, func(x Recycled) bool { return x.Guest.VMID == vmid && x.Client == who.Client })
	}
	switch {
	case one && hidden(at.Guest.VMID):
		sayRemoved(w, c, at)
	case number && hidden(asksFor) && slices.ContainsFunc(all, func(x Recycled) bool {
		return x.Guest.VMID == asksFor && g.cfg.Now().Sub(x.Since) < callsFree
	}):
		reply.Data(w, c.Format, strconv.Itoa(asksFor))
	case list && slices.ContainsFunc(all, func(x Recycled) bool { return x.Client == who.Client }):
		g.listWithout(w, r, c, hidden)
	default:
		return false
	}
	return true
}

// guestIn returns the guest that a call is about.
func guestIn(c call.Call) (op.Target, bool) {
	part := strings.Split(c.Path, "/")
	if len(part) < 5 || part[1] != "nodes" || part[3] != string(op.QEMU) && part[3] != string(op.LXC) {
		return op.Target{}, false
	}
	vmid, err := strconv.Atoi(part[4])
	return op.Target{Node: part[2], Guest: &op.Guest{Type: op.GuestType(part[3]), VMID: vmid}}, err == nil
}

// listsGuests reports whether a call lists the guests of a node.
func listsGuests(c call.Call) bool {
	part := strings.Split(c.Path, "/")
	return len(part) == 4 && part[1] == "nodes" && (part[3] == string(op.QEMU) || part[3] == string(op.LXC))
}

// sayRemoved answers with the host's error for a missing guest. Tools recognise its words, which reply.Refuse would change.
func sayRemoved(w http.ResponseWriter, c call.Call, at op.Target) {
	folder := "lxc"
	if at.Guest.Type == op.QEMU {
		folder = "qemu-server"
	}
	text := fmt.Sprintf("Configuration file 'nodes/%s/%s/%d.conf' does not exist", at.Node, folder, at.Guest.VMID)
	body, status := fmt.Sprintf(`{"data":null,"message":%q}`, text+"\n"), http.StatusInternalServerError
	if c.Format == call.ExtJS {
		body, status = fmt.Sprintf(`{"data":null,"message":%q,"status":500,"success":0}`, text+"\n"), http.StatusOK
	}
	w.Header().Set("Content-Type", "application/json;charset=UTF-8")
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	answer := reply.Begin(w, status, text)
	_, _ = answer.Write([]byte(body)) // if that fails the client has gone
	_ = answer.Close()
}

// listWithout answers with the host's list of guests, without the hidden ones.
func (g *Gateway) listWithout(w http.ResponseWriter, r *http.Request, c call.Call, hidden func(vmid int) bool) {
	a := g.ask(r.Clone(r.Context()))
	var answer struct {
		Data []json.RawMessage `json:"data"`
	}
	if failed(a) || json.Unmarshal(a.Body, &answer) != nil {
		g.passRefusal(w, r, a)
		return
	}
	shown := slices.DeleteFunc(answer.Data, func(row json.RawMessage) bool {
		var guest struct {
			VMID json.Number `json:"vmid"`
		}
		_ = json.Unmarshal(row, &guest) // other rows have none
		vmid, err := strconv.Atoi(guest.VMID.String())
		return err == nil && hidden(vmid)
	})
	if body, err := json.Marshal(map[string]any{"data": shown}); err == nil {
		g.noteShown(r, shownBy(c), relay.Answer{Status: a.Status, Reason: a.Reason, Body: body})
	}
	reply.Data(w, c.Format, shown)
}
