package change

import (
	"strings"
	"unicode"
)

// minIDSearch is how much of a random id a search must give, because a guest's number is often a part of one.
const minIDSearch = 8

// Mentions reports whether a text contains a search, which must be in lower case. All lists search their texts with it.
//
// A number in the text must end where the search's does: INV-17 doesn't find "INV-170", and 127 doesn't find "127.0.0.1". A bare number
// must also be a whole word, apart from letters around it: 106 finds "INV-106" and "web106", but not the id "3a106f".
func Mentions(text, search string) bool {
	text = strings.ToLower(text)
	for from := 0; ; from++ {
		i := strings.Index(text[from:], search)
		if i < 0 {
			return false
		}

		from += i
		if search == "" || standsAlone(text[:from], search, text[from+len(search):]) {
			return true
		}
	}
}

// standsAlone reports whether a match doesn't cut a number in two.
func standsAlone(before, match, after string) bool {
	cutsBefore := beginsWithDigit(match) && endsWithDigit(strings.TrimSuffix(before, "."))
	cutsAfter := endsWithDigit(match) && beginsWithDigit(strings.TrimPrefix(after, "."))
	if cutsBefore || cutsAfter {
		return false
	}

	isInLongerWord := endsWithDigit(strings.TrimRightFunc(before, unicode.IsLetter)) || beginsWithDigit(strings.TrimLeftFunc(after, unicode.IsLetter))
	return !isNumber(match) || !isInLongerWord
}

func beginsWithDigit(text string) bool { return text != "" && isNumber(text[:1]) }

func endsWithDigit(text string) bool { return text != "" && isNumber(text[len(text)-1:]) }

// BeginsID reports whether a search is enough of an id's beginning.
func BeginsID(id, search string) bool {
	return len(search) >= minIDSearch && strings.HasPrefix(id, search)
}

func isNumber(text string) bool { return text != "" && strings.Trim(text, "0123456789") == "" }

func isSeparator(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }
