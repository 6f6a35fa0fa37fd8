package call

import (
	"errors"
	"regexp"
	"unicode/utf8"
)

// checkValues refuses a parameter whose values programs could read differently, unless they are free text.
func checkValues(path, name string, values ...string) error {
	if isFreeText(path, name) {
		return nil
	}

	for _, value := range values {
		if err := checkText(value); err != nil {
			return err
		}
	}
	return nil
}

var agentInput = regexp.MustCompile(`^/nodes/[^/]+/qemu/[^/]+/agent/(?:exec|file-write)$`)

// isFreeText reports whether a parameter may hold any bytes. No verdict may depend on its characters, and its value must never be
// recorded or signed.
func isFreeText(path, name string) bool {
	switch name {
	case "env", "description", "notes", "cmd-opts":
		return true
	case "command", "input-data", "content": // the monitor's command and a storage's content are judged
		return agentInput.MatchString(path)
	}
	return false
}

// checkText refuses invalid UTF-8, and control characters other than white space.
func checkText(s string) error {
	if !utf8.ValidString(s) {
		return errors.New("the value is not UTF-8")
	}
	for i := range len(s) {
		c := s[i]
		isControl := c < ' ' || c == 0x7f
		isWhiteSpace := c == '\t' || c == '\n' || c == '\r'
		if isControl && !isWhiteSpace {
			return errors.New("the value has a control character in it")
		}
	}
	return nil
}
