// Package text shortens messages, reads and writes durations, and finds the word that a user probably meant.
package text

import (
	"strconv"
	"strings"
	"unicode/utf8"
)

// Messages begin with what happened and end with what to do about it. So they are cut in the middle, where long lists
// are.

const mark = " […] "

// Shorten returns s with at most most bytes.
func Shorten(s string, most int) string {
	if len(s) <= most {
		return s
	}
	half := (most - len(mark)) / 2
	if half <= 0 {
		return ""
	}
	return head(s, half) + mark + tail(s, half)
}

// head returns at most the first n bytes, up to the end of a word if one is near.
func head(s string, n int) string {
	for n > 0 && !utf8.RuneStart(s[n]) {
		n--
	}
	if i := strings.LastIndexAny(s[:n], " \n"); i > n/2 {
		n = i
	}
	return s[:n]
}

// tail returns at most the last n bytes, from the beginning of a word if one is near.
func tail(s string, n int) string {
	from := len(s) - n
	for from < len(s) && !utf8.RuneStart(s[from]) {
		from++
	}
	if i := strings.IndexAny(s[from:], " \n"); i >= 0 && i < n/2 {
		from += i + 1
	}
	return s[from:]
}

// Clip returns the first most bytes of a longer text, without broken characters, and an ellipsis.
func Clip(s string, most int) string {
	if len(s) <= most {
		return s
	}
	return strings.ToValidUTF8(s[:most], "") + "…"
}

// Quote quotes the first most bytes of untrusted text in ASCII. An ellipsis follows if the text is longer.
func Quote(s string, most int) string {
	if len(s) <= most {
		return strconv.QuoteToASCII(s)
	}
	return strconv.QuoteToASCII(s[:most]) + "…"
}

// Capitalize turns a phrase into the beginning of a sentence.
func Capitalize(s string) string {
	if s == "" || s[0] < 'a' || s[0] > 'z' {
		return s
	}
	return strings.ToUpper(s[:1]) + s[1:]
}
