package request

import (
	"strings"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/signedop"
)

// hostUserUnnamed stands for users whose names aren't allowed in a document.
const hostUserUnnamed = "gateway-client"

// ownerOf returns the policy's name for a user of the host, user@realm, so that people can't approve requests of their
// own tokens. The policy may use the full name, the name without the realm, or the local part of an address in an
// OpenID realm. For users who aren't in the policy, ownerOf returns the name without the realm.
func ownerOf(hostUser string, people map[string]gate.Person) string {
	whole := strings.Map(func(r rune) rune {
		if r < 0x80 && signedop.CheckName("a"+string(r)) == nil {
			return r
		}
		return '-' // names of people have fewer characters
	}, hostUser)
	name := whole
	if at := strings.LastIndexByte(whole, '@'); at >= 0 {
		name = whole[:at] // a realm has no @
	}
	beforeAddress, _, _ := strings.Cut(name, "@")
	for _, known := range []string{whole, name, beforeAddress} {
		for person := range people {
			if strings.EqualFold(person, known) {
				return known
			}
		}
	}
	if signedop.CheckName(name) != nil {
		return hostUserUnnamed
	}
	return name
}

// isHostUser reports whether a caller's name refers to a user or token of the host, user@realm.
func isHostUser(caller string) bool { return strings.Contains(caller, "@") && !IsClaim(caller) }

// IsHostUserOf reports whether the clicks of a user of the host, user@realm, count as a person's own.
func IsHostUserOf(hostUser, person string) bool {
	return strings.EqualFold(ownerOf(hostUser, map[string]gate.Person{person: {}}), person)
}

// hasUnknownRequester reports whether a request needs a second person, and comes from a login that matches no one in the policy. The
// gate then can't rule out the requester's own approval. A token doesn't count as a login, but a caller without one does.
func (h History) hasUnknownRequester(p *gate.Policy) bool {
	if p == nil || h.isStanding() || h.End != nil {
		return false
	}
	by := h.Made.AskedBy
	isClick := h.Made.Origin.Kind == FromClick
	if isLogin := isClick || isSharedLogin(by) || (isHostUser(by) && !strings.Contains(by, "!")); !isLogin {
		return false
	}
	policy := p.Document()
	return !policy.Roles[h.Order.Role].RequesterCounts && policy.WarnAboutRequester(h.Order.RequestedBy) != nil
}

// localSuffix marks a login on the service's machine. No person, token or user of the host can have a name with it.
const localSuffix = " (local)"

// LocalName returns the name under which an administrator of the service's machine is recorded, unless they act as themselves
// and are a person of the policy.
func LocalName(login string) string { return login + localSuffix }

// IsClaim reports whether the caller that made a request is an administrator who acted in another person's name. The record
// then only has the administrator's word for the requester.
func IsClaim(askedBy string) bool { return strings.HasSuffix(askedBy, localSuffix) }
