package gateway

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/op"
)

// guestParser returns a parser for the guests in the answer to a read; nil if it shows none. It finds a guest's identity in
// its configuration, and otherwise its name.
func guestParser(c call.Call) func(body []byte) []client.Guest {
	part := strings.Split(strings.TrimPrefix(c.Path, "/"), "/")
	switch {
	case c.Path == "/cluster/resources", part[0] == "pools" && len(part) <= 2:
		return func(body []byte) []client.Guest { return guestsInList(body, "") }
	case len(part) < 3 || part[0] != "nodes" || !isGuestType(part[2]):
		return nil
	}
	kind := op.GuestType(part[2])
	if len(part) == 3 {
		return func(body []byte) []client.Guest { return guestsInList(body, kind) }
	}
	number, err := strconv.Atoi(part[3])
	if err != nil {
		return nil
	}
	switch strings.Join(part[4:], "/") {
	case "config":
		return func(body []byte) []client.Guest { return guestInConfig(body, client.Guest{Type: kind, VMID: number}) }
	case "status/current":
		return func(body []byte) []client.Guest { return guestInStatus(body, client.Guest{Type: kind, VMID: number}) }
	}
	return nil
}

// A row is a guest in a list, or a pool with its members.
type row struct {
	Type    op.GuestType `json:"type"`
	VMID    vmid         `json:"vmid"`
	Name    string       `json:"name"`
	Lock    string       `json:"lock"`
	Members rows         `json:"members"`
}

// isBeingMade reports whether a lock marks a guest that is being made. Until it has its configuration, the host calls it "VM 801" or
// "CT801". A container's clone has the lock create.
func isBeingMade(lock string) bool { return lock == "clone" || lock == "create" }

// A vmid is a number that the host sometimes writes as a string.
type vmid int

// UnmarshalJSONFrom implements json.UnmarshalerFrom.
func (v *vmid) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	t, err := d.ReadToken()
	if err != nil {
		return err
	}
	n, _ := strconv.Atoi(t.String()) // 0: not a guest
	*v = vmid(n)
	return nil
}

// rows are a list, or a single row without one.
type rows []row

// UnmarshalJSONFrom implements json.UnmarshalerFrom.
func (r *rows) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	if d.PeekKind() == '[' {
		return json.UnmarshalDecode(d, (*[]row)(r))
	}
	*r = make(rows, 1)
	return json.UnmarshalDecode(d, &(*r)[0])
}

// guestsInList returns the guests in a list. kind is their type if the rows don't have it.
func guestsInList(body []byte, kind op.GuestType) []client.Guest {
	var list struct {
		Data rows `json:"data"`
	}
	if json.Unmarshal(body, &list, lenient) != nil {
		return nil
	}
	return list.Data.guests(make([]client.Guest, 0, len(list.Data)), kind)
}

func (r rows) guests(all []client.Guest, kind op.GuestType) []client.Guest {
	for _, g := range r {
		if kind != "" {
			g.Type = kind
		}
		// New guests have no name there yet.
		if g.VMID > 0 && g.Name != "" && !isBeingMade(g.Lock) && isGuestType(string(g.Type)) {
			all = append(all, client.Guest{Type: g.Type, VMID: int(g.VMID), Name: g.Name})
		}
		all = g.Members.guests(all, kind)
	}
	return all
}

// guestInStatus returns a guest with the name in its status.
func guestInStatus(body []byte, g client.Guest) []client.Guest {
	var state struct {
		Data struct {
			Name string `json:"name"`
			Lock string `json:"lock"`
		} `json:"data"`
	}
	if json.Unmarshal(body, &state) != nil || state.Data.Name == "" || isBeingMade(state.Data.Lock) {
		return nil
	}
	g.Name = state.Data.Name
	return []client.Guest{g}
}

var (
	uuidIn    = regexp.MustCompile(`(?:^|,)uuid=([0-9A-Fa-f-]{36})(?:,|$)`)
	macIn     = regexp.MustCompile(`(?:^|,)[\w-]+=((?:[0-9A-Fa-f]{2}:){5}[0-9A-Fa-f]{2})(?:,|$)`) // after hwaddr, macaddr or a model
	networkIn = regexp.MustCompile(`^net[0-9]+$`)
)

// guestInConfig returns a guest with the identity in its configuration.
func guestInConfig(body []byte, g client.Guest) []client.Guest {
	var config struct {
		Data map[string]any `json:"data"`
	}
	if json.Unmarshal(body, &config) != nil || len(config.Data) == 0 {
		return nil
	}

	text := func(key string) string { s, _ := config.Data[key].(string); return s }
	if g.Type == op.QEMU {
		g.Name = text("name")
		if m := uuidIn.FindStringSubmatch(text("smbios1")); m != nil {
			g.SMBIOSUUID = strings.ToLower(m[1])
		}
	} else {
		g.Name = text("hostname")
	}

	// The generation id is left out, as in all records of viewed guests so far. The MACs stand in for a missing UUID.
	for _, key := range slices.Sorted(maps.Keys(config.Data)) {
		if m := macIn.FindStringSubmatch(text(key)); m != nil && networkIn.MatchString(key) && g.SMBIOSUUID == "" {
			g.MACs = append(g.MACs, strings.ToUpper(m[1]))
		}
	}

	if g.Name == "" && !g.Identified() {
		return nil
	}
	g.UID, g.RTime = registrationIn(text("meta"))
	return []client.Guest{g}
}

// registrationIn returns the uid and rtime in a guest's option meta. The uid is empty if there is none.
func registrationIn(meta string) (uid string, rtime int64) {
	for member := range strings.SplitSeq(meta, ",") {
		switch name, value, _ := strings.Cut(member, "="); name {
		case "uid":
			uid = value
		case "rtime":
			rtime, _ = strconv.ParseInt(value, 10, 64) // 0: none
		}
	}
	if !op.IsUID(uid) {
		return "", 0
	}
	return uid, max(0, rtime)
}
