package text

import "strconv"

// Count returns a number with the words that fit it, such as "1 person" or "2 people".
func Count(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return strconv.Itoa(n) + " " + many
}
