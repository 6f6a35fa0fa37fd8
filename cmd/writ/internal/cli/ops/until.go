package ops

import (
	"fmt"
	"maps"
	"net/url"
	"time"

	"github.com/writ-pve/writ/internal/text"
)

// pointInTime converts a typed time for the service, whose zone may be another one.
func pointInTime(typed string, now time.Time) (string, error) {
	if typed == "" {
		return "", nil
	}
	t, err := text.ParseTime(typed, now.Local())
	return t.At.Format(time.RFC3339Nano), err
}

// warnOfUntil warns if --until leaves out rows that lists show under that very minute or second. hasRows asks the same list again.
func (a *app) warnOfUntil(typed string, query url.Values, hasRows func(url.Values) bool) {
	if typed == "" {
		return
	}
	until, err := text.ParseTime(typed, a.Now().Local())
	if err != nil || until.Unit == 0 {
		return
	}
	next := until.At.Add(until.Unit).Format(time.RFC3339Nano)
	within := maps.Clone(query)
	within.Del("cursor")
	within.Set("from", until.At.Format(time.RFC3339Nano))
	within.Set("until", next)
	if hasRows(within) {
		fmt.Fprintf(a.Err, "Warning: the list ends just before the rows of that very time. To include them, use --until %s\n", next)
	}
}
