package period

import "time"

// ParseScope is ParseScopeAt without a clock. It rejects ages, and days without a year.
//
// Deprecated: Use [ParseScopeAt].
func ParseScope(from, until string, vmid int) (Scope, error) {
	return ParseScopeAt(from, until, vmid, time.Time{})
}
