package gate

import (
	"fmt"
	"strings"
	"time"

	"github.com/writ-pve/writ/internal/text"
)

// stampLayout is the format of all times: UTC, whole seconds.
const stampLayout = "2006-01-02T15:04:05Z"

func stamp(t time.Time) string { return t.UTC().Format(stampLayout) }

// quote quotes untrusted text, shortened and without control characters.
func quote(s string) string { return text.Quote(s, 64) }

// quoteAll quotes the first items of a list.
func quoteAll(list []string) string {
	const limit = 8
	if len(list) == 0 {
		return "nothing"
	}
	var b strings.Builder
	for i, s := range list {
		if i == limit {
			fmt.Fprintf(&b, " and %d more", len(list)-limit)
			break
		}
		if i > 0 {
			b.WriteString(", ")
		}
		b.WriteString(quote(s))
	}
	return b.String()
}

func countPeople(n int) string { return text.Count(n, "person", "people") }

// holdersHave says how many of a role's holders have something, if they are too few.
func holdersHave(n int) string {
	if n == 0 {
		return "none of its holders has"
	}
	return "only " + text.Count(n, "of its holders has", "of its holders have")
}
