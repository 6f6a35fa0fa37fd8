package gateway

import (
	"net/http"
	"slices"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/bin"
)

// Browsers see a tag on the guests in the recycle bin. The host never gets it: a cluster can restrict tags, rules of the policy
// depend on them, and any change of its configuration would strand the guest.

const binTag = "recycle-bin"

// lenient reads all JSON that the host writes.
var lenient = json.JoinOptions(jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))

// tagged reports whether browsers see the tag on a guest.
func tagged(x *bin.Guest) bool { return x != nil && x.Removed() }

// showTags answers the reads that supply the host's page with tags. It reports whether it has answered.
func (g *Gateway) showTags(w http.ResponseWriter, r *http.Request, c call.Call) bool {
	at, one := guestIn(c)
	one = one && strings.HasSuffix(c.Path, "/status/current")
	hasTags := one || c.Path == "/cluster/resources" || listsGuests(c)
	if !hasTags || !fromBrowser(r) || c.Format == call.Foreign {
		return false
	}

	all := g.recycled(r.Context())
	if len(all) == 0 {
		return false
	}
	if one && !tagged(all[at.Guest.VMID]) {
		return false
	}

	a := g.readHost(r.Clone(r.Context()))
	var answer struct {
		Data jsontext.Value `json:"data"`
	}
	var list []jsontext.Value
	parsed := !failed(a) && json.Unmarshal(a.Body, &answer, lenient) == nil
	if parsed && !one {
		parsed = json.Unmarshal(answer.Data, &list, lenient) == nil
	}
	if !parsed {
		g.passRefusal(w, r, a)
		return true
	}

	g.noteShown(r, guestParser(c), a)
	if one {
		ReplyData(w, c.Format, withTag(answer.Data))
		return true
	}

	for i, text := range list {
		var guest row
		_ = json.Unmarshal(text, &guest, lenient) // other rows have no VMID
		if tagged(all[int(guest.VMID)]) {
			list[i] = withTag(text)
		}
	}
	ReplyData(Compressed(w, r), c.Format, list) // browsers read it every few seconds
	return true
}

// withTag adds the tag to a guest's JSON.
func withTag(guest jsontext.Value) jsontext.Value {
	var members map[string]jsontext.Value
	if json.Unmarshal(guest, &members, lenient) != nil || members == nil {
		return guest
	}
	var tags string
	_ = json.Unmarshal(members["tags"], &tags, lenient) // it may have none
	others, _ := withoutTag(tags)
	members["tags"], _ = json.Marshal(strings.Join(append(others, binTag), ";"), lenient) // a string
	text, err := json.Marshal(members, lenient)
	if err != nil {
		return guest
	}
	return text
}

// withoutTag returns the other tags in a list, and whether it had the tag. The host ignores the case of tags by default.
func withoutTag(list string) (others []string, had bool) {
	all := strings.FieldsFunc(list, func(r rune) bool { return r <= ' ' || r == ',' || r == ';' })
	others = slices.DeleteFunc(all, func(tag string) bool { return strings.EqualFold(tag, binTag) })
	return others, len(others) < len(all)
}

// stripBinTag removes the bin's tag from the tags that a call sets. An outdated page also sends it for a kept guest.
func stripBinTag(r *http.Request, c call.Call) {
	others, had := withoutTag(c.Params.Get("tags"))
	if _, one := guestIn(c); had && (one || listsGuests(c)) {
		c.Params["tags"] = []string{strings.Join(others, ";")}
		setForm(r, c)
	}
}
