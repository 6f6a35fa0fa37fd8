package writtest

import (
	"os"
	"strings"
)

// Words splits a command line at its spaces, except for those in the path of the temporary folder.
func Words(line string) []string {
	const placeholder = "\x00"
	words := strings.Fields(strings.ReplaceAll(line, os.TempDir(), placeholder))
	for i, word := range words {
		words[i] = strings.ReplaceAll(word, placeholder, os.TempDir())
	}
	return words
}
