package gateway

import (
	"context"
	"encoding/json"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/writ-pve/writ/adapters/gateway/call"
)

// vmidReservations reserves VMIDs for a short time, so that concurrent clients get different ones.
type vmidReservations struct {
	mu    sync.Mutex
	until map[int]time.Time
}

const (
	givenFor = time.Minute
	// mostTried is the maximum number of VMIDs that the host is asked about, one after the other.
	mostTried = 200
	// mostUsedBefore is like mostTried, but counts VMIDs that the host has recorded as used. Those come in long runs.
	mostUsedBefore = 2000
)

// reserve returns false if the VMID is already reserved.
func (n *vmidReservations) reserve(vmid int, now time.Time) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if now.Before(n.until[vmid]) {
		return false
	}
	for old, until := range n.until {
		if !now.Before(until) {
			delete(n.until, old)
		}
	}
	if n.until == nil {
		n.until = make(map[int]time.Time)
	}
	n.until[vmid] = now.Add(givenFor)
	return true
}

// nextID answers with a VMID that no guest has had. The host reuses VMIDs at once, so a late call for a removed guest
// would hit the next one.
func (g *Gateway) nextID(w http.ResponseWriter, r *http.Request, c call.Call) {
	first := g.readHost(r.Clone(r.Context()))
	vmid, free := numberIn(first)
	if !free {
		g.passRefusal(w, r, first)
		return
	}

	var highest, asked, usedBefore int
	for ; asked < mostTried && usedBefore < mostUsedBefore; vmid++ {
		had, err := g.wasUsed(r.Context(), vmid)
		if err != nil {
			ReplyError(w, c.Format, http.StatusInternalServerError, "the VMIDs of earlier guests can't be read: "+err.Error(), nil)
			return
		}
		if had {
			if highest == 0 {
				highest = g.highestID(r)
			}
			if vmid >= highest {
				break
			}
			continue
		}

		allowed, refusal := g.checkVMID(r, vmid)
		if allowed && g.reserved.reserve(vmid, g.cfg.Now()) {
			ReplyData(w, c.Format, strconv.Itoa(vmid))
			return
		}

		// The host only gives these reasons with next-id's enforce (pve-manager API2/Cluster.pm#nextid).
		if strings.Contains(refusal, "is not below the upper boundary") {
			break
		}
		if strings.Contains(refusal, "was used before") {
			usedBefore++
		} else {
			asked++
		}
	}

	ReplyError(w, c.Format, http.StatusBadRequest,
		"every free number was used by an earlier guest: "+
			"choose one yourself, or raise the upper limit of next-id in the datacenter's options", nil)
}

func (g *Gateway) wasUsed(ctx context.Context, vmid int) (bool, error) {
	had, err := g.cfg.Book.VMIDWasUsed(ctx, vmid)
	if had || err != nil {
		return had, err
	}
	return g.cfg.HadOp(ctx, vmid)
}

// checkVMID asks the host whether a new guest may have a VMID. If not, it returns the host's answer.
func (g *Gateway) checkVMID(r *http.Request, vmid int) (allowed bool, refusal string) {
	probe := r.Clone(r.Context())
	probe.URL.RawQuery = "vmid=" + strconv.Itoa(vmid)
	answer := g.readHost(probe)
	_, allowed = numberIn(answer)
	return allowed, string(answer.Body)
}

// numberIn parses the host's answer to a call for the next VMID.
func numberIn(a HostAnswer) (int, bool) {
	var answer struct {
		Data json.RawMessage `json:"data"`
	}
	if a.Status != http.StatusOK || json.Unmarshal(a.Body, &answer) != nil {
		return 0, false
	}
	var text string
	if json.Unmarshal(answer.Data, &text) != nil {
		text = string(answer.Data)
	}
	n, err := strconv.Atoi(text)
	return n, err == nil && n > 0
}

// highestID returns the upper limit of the VMIDs that the host proposes, or the default if the client may not read it.
func (g *Gateway) highestID(r *http.Request) int {
	options := r.Clone(r.Context())
	options.URL.Path = "/api2/json/cluster/options"
	options.URL.RawPath, options.URL.RawQuery = "", ""
	var answer struct {
		Data struct {
			NextID struct {
				Upper json.Number `json:"upper"`
			} `json:"next-id"`
		} `json:"data"`
	}
	if a := g.readHost(options); a.Status == http.StatusOK && json.Unmarshal(a.Body, &answer) == nil {
		if upper, err := strconv.Atoi(answer.Data.NextID.Upper.String()); err == nil && upper > 0 {
			return upper
		}
	}
	return defaultHighest
}

// defaultHighest is the host's default upper limit.
const defaultHighest = 1_000_000
