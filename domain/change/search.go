package change

import (
	"strings"
	"unicode"
)

// minIDSearch is how much of a random id a search must give, because a guest's number is often a part of one.
const minIDSearch = 8

// Mentions reports whether a text contains a search, which must be in lower case. All lists search their texts with it.
//
// A number only matches as a whole: 106 finds "INV-106" and "web106", but neither "1060" nor the id "3a106f".
func Mentions(text, search string) bool {
	if !strings.Contains(strings.ToLower(text), search) {
		return false
	}
	if !isNumber(search) {
		return true
	}

	for word := range strings.FieldsFuncSeq(text, isSeparator) {
		if strings.TrimFunc(word, unicode.IsLetter) == search {
			return true
		}
	}
	return false
}

// BeginsID reports whether a search is enough of an id's beginning.
func BeginsID(id, search string) bool {
	return len(search) >= minIDSearch && strings.HasPrefix(id, search)
}

func isNumber(text string) bool { return text != "" && strings.Trim(text, "0123456789") == "" }

func isSeparator(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }
