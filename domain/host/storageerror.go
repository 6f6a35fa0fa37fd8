package host

import "regexp"

var storageInError = regexp.MustCompile(`storage (?:'([\w.-]+)'|([\w.-]+) is (?:not active|disabled))`)

// StorageIn returns the storage that an error or an obstacle blames; empty if it names none. The host's errors are only texts, so
// this may word or group a message, but must not decide what runs.
func StorageIn(why string) string {
	if m := storageInError.FindStringSubmatch(why); m != nil {
		return m[1] + m[2]
	}
	return ""
}
