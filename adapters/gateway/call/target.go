package call

import (
	"errors"
	"regexp"
	"strings"
)

// target is a parsed request target.
type target struct {
	path   string // normalized, without /api2/FORMAT; empty outside the API
	exact  bool   // the path was normalized already, except for escapes
	format Format
	query  string // unchanged
}

// apiPath splits a decoded path as the host does.
var apiPath = regexp.MustCompile(`^/api2/+([a-z][a-z0-9]+)(/.*)?$`)

// readTarget parses the request target as the host does. net/http would split it differently.
func readTarget(uri string) (target, error) {
	path, query, _ := strings.Cut(uri, "?")
	switch {
	case strings.Contains(uri, "#"):
		// The host ignores everything from # on.
		return target{}, errors.New("the address has a # in it")
	case !strings.HasPrefix(path, "/") || strings.HasPrefix(path, "//"):
		// The host would read the part after // as a host name.
		return target{}, errors.New("the address has to begin with one slash")
	}

	// The host decodes the whole path once, so an escaped slash separates parts, too.
	path = unescape(path)
	for i := range len(path) {
		if path[i] < ' ' || path[i] == 0x7f {
			// The host ignores a line feed at the end.
			return target{}, errors.New("the path has a control character in it")
		}
	}

	m := apiPath.FindStringSubmatch(path)
	if m == nil {
		return target{query: query}, nil
	}

	t := target{format: formatOf(m[1]), query: query}
	var parts []string
	for part := range strings.SplitSeq(m[2], "/") {
		switch part {
		case "":
			continue
		case ".", "..":
			// The host treats these as names, but a proxy may resolve them.
			return target{format: t.format}, errors.New("the path has . or .. as a part of it")
		}
		parts = append(parts, part)
	}

	t.path = "/" + strings.Join(parts, "/")
	t.exact = t.path == m[2]
	return t, nil
}

func formatOf(name string) Format {
	switch name {
	case "json":
		return JSON
	case "extjs":
		return ExtJS
	}
	return Foreign
}

// unescape decodes escapes such as %41, and keeps invalid ones.
func unescape(s string) string {
	at := strings.IndexByte(s, '%')
	if at < 0 {
		return s
	}
	out := append(make([]byte, 0, len(s)), s[:at]...)
	for i := at; i < len(s); i++ {
		if s[i] == '%' && i+2 < len(s) {
			if hi, lo := unhex(s[i+1]), unhex(s[i+2]); hi >= 0 && lo >= 0 {
				out = append(out, byte(hi<<4|lo))
				i += 2
				continue
			}
		}
		out = append(out, s[i])
	}
	return string(out)
}

func unhex(c byte) int {
	switch {
	case '0' <= c && c <= '9':
		return int(c - '0')
	case 'a' <= c && c <= 'f':
		return int(c-'a') + 10
	case 'A' <= c && c <= 'F':
		return int(c-'A') + 10
	}
	return -1
}
