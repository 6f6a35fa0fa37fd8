package notify

import (
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/net/publicsuffix"

	"github.com/writ-pve/writ/domain/notice"
)

// A notice quotes text that any requester can write. Chats and mail programs turn addresses in it into links, which people
// could take for the link to approve. No markup prevents that in all of them, so such addresses are changed, as in
// https[:]//example[.]org. The changes are visible, because people copy names from notices.

var (
	afterDot  = regexp.MustCompile(`(?:\.[\p{L}\p{N}_-]+)+`)
	www       = regexp.MustCompile(`(?i)(www)\.`)
	ipAndPath = regexp.MustCompile(`(\d+\.\d+\.\d+)\.(\d+[/:]\S)`)
	// mention skips user@realm, which chats don't treat as a mention.
	mention = regexp.MustCompile(`(^|[^\p{L}\p{N}])@+`)
	// discordMention works inside a word, too.
	discordMention = regexp.MustCompile(`@(everyone|here)`)
)

// withoutLinks returns a text of a notice in which nothing becomes a link. Only the names of the users that the notice is about
// stay whole, although they can look like mail addresses.
func withoutLinks(n notice.Notice, text string) string {
	return except([]string{n.Details["user"], n.Details["requested_by"]}, text)
}

// except breaks the links around some names.
func except(names []string, text string) string {
	if len(names) == 0 {
		return breakLinks(text)
	}
	name, others := names[0], names[1:]
	if !strings.Contains(name, "@") {
		return except(others, text)
	}
	parts := strings.Split(text, name)
	for i, part := range parts {
		parts[i] = except(others, part)
	}
	return strings.Join(parts, name)
}

func breakLinks(text string) string {
	text = strings.NewReplacer("://", "[:]//", "](", "] (").Replace(text)
	text = ipAndPath.ReplaceAllString(www.ReplaceAllString(text, "$1[.]"), "$1[.]$2")
	return afterDot.ReplaceAllStringFunc(text, func(dotted string) string {
		if slices.ContainsFunc(strings.Split(dotted[1:], "."), topLevel) {
			return strings.ReplaceAll(dotted, ".", "[.]")
		}
		return dotted
	})
}

// topLevel reports whether a program could treat the beginning of a label as a top-level domain.
func topLevel(label string) bool {
	label, _, _ = strings.Cut(strings.ToLower(label), "-")
	label = strings.TrimRight(label, "_") // underscores end emphasis
	_, known := publicsuffix.PublicSuffix("example." + label)
	return known || label == "xn" || utf8.RuneCountInString(label) < len(label)
}
