package request

import "strings"

// localSuffix marks a login on the service's machine. No person, token or user of the host can have a name with it.
const localSuffix = " (local)"

// LocalName returns the name under which an administrator of the service's machine is recorded, unless they act as themselves
// and are a person of the policy.
func LocalName(login string) string { return login + localSuffix }

// IsClaim reports whether the caller that made a request is an administrator who acted in another person's name. The record
// then only has the administrator's word for the requester.
func IsClaim(askedBy string) bool { return strings.HasSuffix(askedBy, localSuffix) }
