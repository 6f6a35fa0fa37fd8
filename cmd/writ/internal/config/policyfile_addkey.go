package config

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// AddKey adds a key to a person in a policy file, and returns the digest of the new file. All other bytes stay as they
// are. The person may be new. If the file is written in another way than one key a line, the error says what to add by
// hand.
func AddKey(path, person string, key gate.Key) (op.Digest, error) {
	policy, err := ReadPolicy(path)
	if err != nil {
		return op.Digest{}, err
	}
	text, err := files.Read(path, files.MaxYAMLBytes)
	if err != nil {
		return op.Digest{}, err
	}
	lines := strings.SplitAfter(string(text), "\n")
	line, after, ok := policy.lineForKey(lines, person, key)
	if !ok {
		return op.Digest{}, fmt.Errorf("%s has a layout that writ can't edit. "+
			"Add this to the keys of %s yourself:\n%s", path, person, KeyLine(key))
	}
	end := "\n"
	if strings.HasSuffix(lines[0], "\r\n") {
		end = "\r\n"
	}
	changed := strings.Join(lines[:after], "")
	if changed != "" && !strings.HasSuffix(changed, "\n") {
		changed += end
	}
	changed += line + end + strings.Join(lines[after:], "")
	if err := check(path, changed, policy.Document, person, key); err != nil {
		return op.Digest{}, err
	}
	return op.DigestOf([]byte(changed)), ReplacePolicy(path, []byte(changed))
}

var (
	listItem   = regexp.MustCompile(`^( *)- `)
	peopleLine = regexp.MustCompile(`^people: *(\{\} *)?(#.*)?\r?\n?$`)
	personLine = regexp.MustCompile(`^( +)[^ #]`)
)

// lineForKey returns the new line, and after how many lines it belongs.
func (p *PolicyFile) lineForKey(lines []string, person string, key gate.Key) (line string, after int, ok bool) {
	if _, known := p.Document.People[person]; known {
		first := p.yaml.LineOf("people." + person + ".keys[0]")
		if first == 0 || first > len(lines) { // lines may end with \r alone
			return "", 0, false
		}
		indent := listItem.FindStringSubmatch(lines[first-1])
		if indent == nil {
			return "", 0, false
		}
		return indent[1] + "- " + KeyLine(key), first - 1, true
	}
	people := p.yaml.LineOf("people")
	if people == 0 || people > len(lines) || !peopleLine.MatchString(lines[people-1]) {
		return "", 0, false
	}
	lines[people-1] = strings.Replace(lines[people-1], "{}", "", 1)
	indent := "  "
	if people < len(lines) && len(p.Document.People) > 0 {
		if other := personLine.FindStringSubmatch(lines[people]); other != nil {
			indent = other[1]
		}
	}
	return fmt.Sprintf("%s%s: {keys: [%s]}", indent, person, KeyLine(key)), people, true
}

// KeyLine returns a passkey as a policy file has it, on one line.
func KeyLine(key gate.Key) string {
	return fmt.Sprintf(`{key: %q, format: %s, origins: ["%s"]}`, key.Key, key.Format, strings.Join(key.Origins, `", "`))
}

// check makes sure that the changed text is a policy with exactly one more key.
func check(path, changed string, before gate.PolicyDocument, person string, key gate.Key) error {
	text, err := files.DecodePlainText([]byte(changed))
	if err != nil {
		return err
	}
	after, err := ParsePolicy(path, text)
	if err != nil {
		return err
	}
	if _, err := after.Compile(1); err != nil {
		return err
	}
	count := func(d gate.PolicyDocument) (n int) {
		for _, p := range d.People {
			n += len(p.Keys)
		}
		return n
	}
	for _, k := range after.Document.People[person].Keys {
		if k.Key == key.Key && count(after.Document) == count(before)+1 {
			return nil
		}
	}
	return errors.New("the key would be in the wrong place; nothing was written")
}

// Enrolment returns the lines of a policy file that enrol a key.
func Enrolment(person, line string, format signedop.Format) string {
	return fmt.Sprintf("people:\n  %s:\n    keys:\n      - key: %s\n        format: %s\n", person, line, format)
}

// KeyEnd returns when a key expires or is revoked. The times have one format, so they can be
// compared as text.
func KeyEnd(k gate.Key) string {
	switch {
	case k.RevokedAt == "":
		return k.NotAfter
	case k.NotAfter == "":
		return k.RevokedAt
	}
	return min(k.NotAfter, k.RevokedAt)
}

// ParseKey parses a key of a compiled policy.
func ParseKey(k gate.Key) (signedop.Key, bool) {
	format, err := signedop.ParseFormat(k.Format)
	if err != nil {
		return signedop.Key{}, false
	}
	key, err := signedop.ParseKey(k.Key, format)
	if err == nil && len(k.Origins) > 0 {
		key, err = key.WithOrigins(k.Origins)
	}
	return key, err == nil
}

// WhyKeyDoesNotCount returns why a key isn't valid at a time, or "".
func WhyKeyDoesNotCount(now time.Time, k gate.Key) string {
	at := func(s string) time.Time {
		t, err := time.Parse(time.RFC3339, s)
		if err != nil {
			return time.Time{}
		}
		return t
	}
	switch {
	case k.RevokedAt != "" && !now.Before(at(k.RevokedAt)):
		return "is revoked since " + k.RevokedAt
	case k.NotAfter != "" && !now.Before(at(k.NotAfter)):
		return "expired at " + k.NotAfter
	case k.NotBefore != "" && now.Before(at(k.NotBefore)):
		return "counts only from " + k.NotBefore + " on"
	}
	return ""
}
