package gate

import (
	"cmp"
	"regexp"
	"strings"
	"time"

	"github.com/writ-pve/writ/internal/text"
)

var timeForm = regexp.MustCompile(
	`^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d)(:\d\d(?:[.,]\d+)?)?(?: ?(?:Z|UTC|([+-]\d\d):?(\d\d)))?)?$`)

// ParseTime parses a day or a time as people write it in a policy file, and returns it in UTC.
//
// A time without an offset is in UTC: the machine's zone would give one file different meanings.
func ParseTime(typed string) (t time.Time, ok bool) {
	m := timeForm.FindStringSubmatch(strings.ToUpper(strings.TrimSpace(typed)))
	if m == nil {
		return time.Time{}, false
	}
	clock := cmp.Or(m[2], "00:00") + cmp.Or(m[3], ":00")
	offset := cmp.Or(m[4], "+00") + ":" + cmp.Or(m[5], "00")
	t, err := time.Parse(time.RFC3339, m[1]+"T"+clock+offset)
	return t.UTC(), err == nil
}

// ParseTimeOrAge parses the filters of lists. They take every time that writ shows, and a duration before now.
func ParseTimeOrAge(typed string, now time.Time) (time.Time, error) {
	t, err := text.ParseTime(typed, now)
	return t.At, err
}
