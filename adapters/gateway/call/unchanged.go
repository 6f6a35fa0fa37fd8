package call

import (
	"maps"
	"slices"
	"strings"
)

// Tools repeat settings that stay as they are, and an approval can't carry all of them. Without those repeats, people can be asked.
//
// The remainder is never forwarded. It only reaches the host as the op that people have signed, so a repeat that becomes a change
// meanwhile isn't sent. A call that passes goes whole, because some repeats matter: an equal machine keeps a new ostype from
// pinning the machine's version.

// A Remainder is a refused call without the repeated settings that an approval can't carry.
type Remainder struct {
	Call

	// Verdict asks people if they can approve the remainder. Otherwise it is still a refusal.
	Verdict Verdict
}

// MayRepeat reports whether a refusal may only be due to settings that the call repeats.
func (v Verdict) MayRepeat(c Call) bool {
	return v.Kind == Refused && len(v.uncarried(c)) > 0
}

// WithoutRepeats compares a refused call with the present settings. If they can't be read, it changes nothing.
func (v Verdict) WithoutRepeats(c Call, h Host) Remainder {
	now, err := h.Settings(c.Path) // for a guest, as if its pending changes were applied
	if err != nil {
		return Remainder{c, v}
	}
	rest := c.without(slices.DeleteFunc(v.uncarried(c), func(name string) bool { return !c.repeats(name, now, h) }))

	switch asked, err := Judge(rest).final(h); {
	case err != nil, asked.Kind == Passes: // dropping never lets a call pass, because the host would get the repeats, too
		return Remainder{c, v}
	case asked.Kind == Orders:
		return Remainder{rest, Verdict{Row: v.Row, Kind: Orders, Intent: asked.Intent}}
	case len(asked.PassesIf) == 0:
		v.Why = asked.Why // the first reason may have been a repeat
	}

	others := v.uncarried(rest)
	if len(others) == 0 {
		return Remainder{rest, v}
	}

	v.Why += ". An approval can't carry these changes of the call: " + listOfNames(others)
	if rest.Unprotects() { // a masked password always looks changed, and some tools send it with every update
		v.Why += ". If the tool can't leave them out, untick Protection in the guest's Options on Proxmox VE's page"
	}
	return Remainder{rest, v}
}

// uncarried returns the settings that a call sets or deletes, and that its approval can't carry, sorted.
func (v Verdict) uncarried(c Call) []string {
	names := slices.Collect(maps.Keys(c.Params))
	var isCarried func(name string) bool
	switch v.Row.Path {
	case "/storage/{storage}", "/cluster/backup/{id}":
		if !v.hasRead {
			return nil // it was refused before the caller's rights were checked
		}
		isCarried = func(name string) bool { return name == "digest" || MayBeSigned(name) }
	case "/nodes/{node}/qemu/{vmid}/config", "/nodes/{node}/lxc/{vmid}/config":
		if len(v.PassesIf) == 0 {
			return nil // people can't approve the call in any form
		}
		names = append(names, c.list("delete")...)
		isCarried = func(name string) bool {
			return name == "protection" || slices.Contains(notSettings, name) || (detached.MatchString(name) && !c.Params.Has(name))
		}
	default:
		return nil
	}

	names = slices.DeleteFunc(names, isCarried)
	slices.Sort(names)
	return slices.Compact(names)
}

// notSettings are the parameters that only say which configuration a call changes, and how.
var notSettings = []string{"node", "vmid", "delete", "digest", "background_delay", "skiplock"}

// repeats reports whether a call sets a setting to its present value, or deletes an absent one, but not both.
func (c Call) repeats(name string, now map[string]string, h Host) bool {
	old, isSet := now[name]
	if c.lists("delete", name) {
		return !isSet && !c.Params.Has(name)
	}
	if len(c.Params[name]) != 1 {
		return false
	}
	return (isSet && c.Params.Get(name) == old) || c.respells(name, old, h)
}

// without returns a copy of the call that neither sets nor deletes some settings.
func (c Call) without(names []string) Call {
	isDropped := func(name string) bool { return slices.Contains(names, name) }
	deleted := c.list("delete")
	c.Params = maps.Clone(c.Params)
	for _, name := range names {
		delete(c.Params, name)
	}

	if slices.ContainsFunc(deleted, isDropped) {
		c.Params["delete"] = []string{strings.Join(slices.DeleteFunc(deleted, isDropped), ",")}
		if c.Params.Get("delete") == "" {
			delete(c.Params, "delete")
		}
	}
	return c
}

// mostNames limits the settings that a refusal names.
const mostNames = 12

// listOfNames leaves out what isn't the name of a parameter, because a malformed form can have a secret there.
func listOfNames(names []string) string {
	shown := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !paramName.MatchString(name) })
	shown = shown[:min(len(shown), mostNames)]
	if len(shown) < len(names) {
		shown = append(shown, "others")
	}
	return strings.Join(shown, ", ")
}
