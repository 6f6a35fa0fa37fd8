package route

import (
	"net/http"
	"path"
	"slices"
)

// UrgentHeader is "true" on a read that prepares a cancellation, such as the lookup of the guest to keep. The route can't tell: a
// runaway script may be reading the same list with the same token.
const UrgentHeader = "Writ-Urgent"

// MinUrgentRate is how many urgent requests a second each caller may always send. So a low rate limit doesn't delay a keep of many guests.
const MinUrgentRate = 100

// noPaths match the routes that cancel or stop an order.
var noPaths = []string{"/v1/bin/*/*/keep", "/v1/requests/*/withdraw", "/v1/ops/*/void", "/v1/standing/*/void", "/v1/freeze"}

// IsUrgent reports whether a request is a keep, withdrawal, void or freeze, or prepares one. Such requests have their own rate
// limit and reserved slots. Both are limited for each caller, so a caller that marks every read only delays its own urgent
// requests.
func IsUrgent(r *http.Request) bool {
	if r.Method == http.MethodGet {
		return r.Header.Get(UrgentHeader) == "true"
	}
	return r.Method == http.MethodPost && slices.ContainsFunc(noPaths, func(pattern string) bool {
		matches, _ := path.Match(pattern, r.URL.Path) // the patterns are valid
		return matches
	})
}
