package api

import (
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

// Clip makes text from outside short, valid and one line long, and removes quoted configurations.
func Clip(s string) string { return ClipTo(s, 200) }

// quotes are the places where errors and task logs quote a guest's configuration, which may hold secrets. The quote
// follows the first group, and ends before the second one.
var quotes = []struct {
	hint string // a fast test
	form *regexp.Regexp
}{
	// The command line of a machine that didn't start (qemu-server QemuServer.pm#vm_start_nolock).
	{"command '", regexp.MustCompile(`(?s)(command '[^']{0,200}/(?:kvm|qemu-system-\w+) )(?:.*(' failed: )|.*)`)},
	// QEMU's complaint about one of its options.
	{"kvm: -", regexp.MustCompile(`(?s)(kvm: -[\w-]+ )(?:.*(: )|.*)`)},
	// A line that the host can't parse (QemuServer.pm#parse_vm_config, pve-container LXC/Config.pm#parse_pct_config).
	{"unable to parse config: ", regexp.MustCompile(`(?s)(unable to parse config: ).*`)},
}

// ClipTo is Clip with a number of bytes.
func ClipTo(s string, limit int) string {
	for _, q := range quotes {
		if strings.Contains(s, q.hint) {
			s = q.form.ReplaceAllString(s, "${1}[redacted]${2}")
		}
	}
	if len(s) > 4*limit {
		s = s[:4*limit] // the rest doesn't show and may be megabytes
	}
	s = strings.Map(func(r rune) rune {
		if r < ' ' || r == 0x7f {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(s, "\uFFFD"))
	if len(s) <= limit {
		return s
	}
	cut := limit
	for cut > 0 && s[cut]&0xc0 == 0x80 {
		cut--
	}
	return s[:cut] + "…"
}

// Pattern is a regular expression for a whole text. There are hundreds, so each is compiled when first used.
type Pattern struct{ compiled func() *regexp.Regexp }

// WholeTexts returns patterns.
func WholeTexts(patterns ...string) []Pattern {
	out := make([]Pattern, len(patterns))
	for i, p := range patterns {
		out[i] = Pattern{sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\A(?:` + p + `)\z`) })}
	}
	return out
}

// MatchAny reports whether one of the patterns matches the whole text.
func MatchAny(patterns []Pattern, text string) bool {
	return slices.ContainsFunc(patterns, func(p Pattern) bool { return p.compiled().MatchString(text) })
}

// FormatTime returns a time for people and the record.
func FormatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// ShellQuote quotes a name for a shell.
func ShellQuote(s string) string {
	needsQuotes := func(r rune) bool {
		isUpper := 'A' <= r && r <= 'Z'
		isLower := 'a' <= r && r <= 'z'
		isLetter := isUpper || isLower
		isDigit := '0' <= r && r <= '9'
		return !isLetter && !isDigit && !strings.ContainsRune("@._-", r)
	}
	if !strings.ContainsFunc(s, needsQuotes) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// MaxReason limits the reason why something couldn't be read.
const MaxReason = 500
