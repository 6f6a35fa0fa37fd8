package request

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
)

// howToDestroyAtOnce explains the refusal of a request that only fails because of undo; empty for other refusals.
func (d *Desk) howToDestroyAtOnce(p *gate.Policy, in op.Intent, facts op.Facts, by Caller, spec Spec) string {
	waits, _ := gate.RoleFor(p, d.cfg.Identity.Site, in, facts, spec.Role, by.Requester(), false)
	if !spec.AtOnce || waits.Undo == 0 {
		return ""
	}
	why := fmt.Sprintf("role %s destroys this guest only after %s in the recycle bin (undo)", waits.Role, text.DurationInWords(waits.Undo))
	if other, _ := gate.RoleFor(p, d.cfg.Identity.Site, in, facts, "", by.Requester(), true); other.Role != "" {
		return fmt.Sprintf("%s: name the role %s, or none", why, other.Role)
	}
	return why + ", and no role may destroy it at once. To allow that, add these lines to the policy, under roles:\n" +
		roleWithoutUndo(p.Document().Roles, waits.Role)
}

// roleWithoutUndo returns the lines for a new role in which the same people, with the same keys, destroy at once what another
// role puts into the recycle bin. Requests still prefer the role with undo.
func roleWithoutUndo(roles map[string]gate.Role, like string) string {
	r, stem := roles[like], like[:min(len(like), 56)] // names have at most 64 characters
	name := stem + "-now"
	for i := 2; len(roles[name].Holders) > 0; i++ {
		name = stem + "-now-" + strconv.Itoa(i)
	}

	lines := []string{
		"  " + name + ":",
		"    holders: " + yamlList(r.Holders),
		"    quorum: " + strconv.Itoa(r.Quorum),
		"    max_lifetime: " + r.MaxLifetime,
	}
	if r.RequesterCounts {
		lines = append(lines, "    requester_counts: true")
	}
	if r.FIDO != (gate.FIDO{}) {
		lines = append(lines, fmt.Sprintf("    fido: {touch: %t, pin: %t}", r.FIDO.Touch, r.FIDO.PIN))
	}
	if r.OffWeb > 0 {
		lines = append(lines, "    off_web: "+strconv.Itoa(r.OffWeb))
	}

	lines = append(lines, "    allow:")
	for _, rule := range r.Allow {
		if rule.Undo == "" || !slices.Contains(rule.Classes, op.GuestDestroy) {
			continue
		}
		lines = append(lines, "      - classes: [guest-destroy]",
			"        on: "+yamlLists([]string{"vmids", "pools", "storages"}, rule.On.VMIDs, rule.On.Pools, rule.On.Storages))
		if only := yamlLists([]string{"names", "tags", "nodes"}, rule.Only.Names, rule.Only.Tags, rule.Only.Nodes); only != "{}" {
			lines = append(lines, "        only: "+only)
		}
	}
	return strings.Join(lines, "\n")
}

// yamlLists returns a mapping of the lists that aren't empty.
func yamlLists(keys []string, lists ...[]string) string {
	var members []string
	for i, list := range lists {
		if len(list) > 0 {
			members = append(members, keys[i]+": "+yamlList(list))
		}
	}
	return "{" + strings.Join(members, ", ") + "}"
}

// plainYAML matches words and ranges that need no quotes, unless they are a keyword.
var plainYAML = regexp.MustCompile(`^([a-z][a-z0-9._@-]*|[1-9]\d*-\d+)$`)

func yamlList(items []string) string {
	items = slices.Clone(items)
	for i, item := range items {
		if !plainYAML.MatchString(item) || slices.Contains([]string{"null", "true", "false"}, item) {
			items[i] = strconv.Quote(item)
		}
	}
	return "[" + strings.Join(items, ", ") + "]"
}

// NoBinLabel marks the requests for which HasNoUndo is true, wherever people decide on them.
const NoBinLabel = "NO RECYCLE BIN"

// HasNoUndo reports whether a document destroys data that doesn't wait in the recycle bin first. The document alone decides:
// without set_aside, a policy with undo can refuse the writ, but never delays it.
func HasNoUndo(d signedop.Document) bool {
	waitsInBin := d.SetAside != "" && !d.AtOnce
	return !waitsInBin && d.Intent().About().Takes != class.TakesNothing
}
