package call

import (
	"errors"
	"fmt"
	"strings"
)

// readForm parses a query or a form body as the host does (pve-http-server
// AnyEvent.pm#decode_urlencoded). With an error, it also returns the valid parameters.
func readForm(path, s string) (Params, error) {
	params := Params{}
	s = strings.ReplaceAll(strings.TrimRight(s, "&;"), ";", "&")
	if s == "" {
		return params, nil
	}
	var bad error
	for part := range strings.SplitSeq(s, "&") {
		name, value, given := strings.Cut(part, "=")
		value, _, _ = strings.Cut(value, "=") // the host reads a=b=c as a=b
		name, value = formText(name), formText(value)
		if !given || name == "" {
			// The host sets it without a value, which replaces an earlier one.
			bad = errors.Join(bad, fmt.Errorf("%q is not a parameter: write name=value", clip(part)))
			continue
		}
		if err := checkValues(path, name, value); err != nil {
			bad = errors.Join(bad, fmt.Errorf("%s: %w", clip(name), err))
			continue
		}
		params[name] = append(params[name], value)
	}
	return params, bad
}

func formText(s string) string { return unescape(strings.ReplaceAll(s, "+", " ")) }

// clip shortens a client's text for an error.
func clip(s string) string {
	if len(s) <= 64 {
		return s
	}
	return strings.ToValidUTF8(s[:64], "") + "..."
}
