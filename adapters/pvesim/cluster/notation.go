package cluster

import (
	"fmt"
	"strconv"
	"strings"
)

// This file parses and formats values as Proxmox VE does.

// Flag returns 1 or 0, as the API does for booleans.
func Flag(b bool) int {
	if b {
		return 1
	}
	return 0
}

// SplitList splits a list at any of the separators that Proxmox VE accepts.
func SplitList(s string) []string {
	return strings.FieldsFunc(s, func(r rune) bool { return strings.ContainsRune(",; \x00", r) })
}

// escape encodes a description or comment for one line of a configuration file.
func escape(s string) string {
	var b strings.Builder
	for _, r := range s {
		printable := r >= 0x20 && r < 0x7f
		if !printable || r == '%' || r == ':' {
			for _, c := range []byte(string(r)) {
				fmt.Fprintf(&b, "%%%02X", c)
			}
			continue
		}
		b.WriteRune(r)
	}
	return b.String()
}

// LeadingInt returns the number at the start of a text, or 0.
func LeadingInt(s string) int64 {
	var n int64
	for _, r := range s {
		if r < '0' || r > '9' {
			break
		}
		n = n*10 + int64(r-'0')
	}
	return n
}

// IsInteger reports whether a text is an integer.
func IsInteger(s string) bool {
	digits := strings.TrimPrefix(s, "-")
	return digits != "" && strings.Trim(digits, "0123456789") == ""
}

// FormatSize formats a size with the largest unit that divides it.
func FormatSize(size int64) string {
	for _, u := range []struct {
		shift uint
		name  string
	}{{40, "T"}, {30, "G"}, {20, "M"}, {10, "K"}} {
		if size%(1<<u.shift) == 0 {
			return strconv.FormatInt(size>>u.shift, 10) + u.name
		}
	}
	return strconv.FormatInt(size, 10)
}

// ParseSize parses the result of FormatSize, and returns 0 for anything else.
func ParseSize(text string) int64 {
	shift := 0
	switch {
	case strings.HasSuffix(text, "T"):
		shift = 40
	case strings.HasSuffix(text, "G"):
		shift = 30
	case strings.HasSuffix(text, "M"):
		shift = 20
	case strings.HasSuffix(text, "K"):
		shift = 10
	}
	n, err := strconv.ParseInt(strings.TrimRight(text, "TGMK"), 10, 64)
	if err != nil {
		return 0
	}
	return n << shift
}
