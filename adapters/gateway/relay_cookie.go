package gateway

import (
	"net/http"
	"strings"
)

// dropCookies removes the cookies whose names begin with a prefix, with or without __Host-.
func dropCookies(h http.Header, prefix string) {
	lines := h.Values("Cookie")
	h.Del("Cookie")
	for _, line := range lines {
		var kept []string
		for part := range strings.SplitSeq(line, ";") {
			if !strings.HasPrefix(strings.TrimPrefix(strings.TrimSpace(part), "__Host-"), prefix) {
				kept = append(kept, part)
			}
		}
		if line = strings.TrimSpace(strings.Join(kept, ";")); line != "" {
			h.Add("Cookie", line)
		}
	}
}
