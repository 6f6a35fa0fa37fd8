package writtest

import "regexp"

// RawTime matches a time in RFC 3339, which people shouldn't have to read. It doesn't match the name of a backup, or a quoted value.
var RawTime = regexp.MustCompile(`(^|[\s(])\d{4}-\d\d-\d\dT\d\d:\d\d\S*`)
