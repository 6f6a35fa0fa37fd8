package notice

import (
	"regexp"
	"strings"
	"time"
)

// Rewordings returns pairs of a phrase in the record and its everyday wording. Where several match, the first counts.
//
// The record keeps its exact terms, and old records can't change. So notices and the web page reword them on display. Only
// whole phrases are replaced, because a guest can be named fence.
func Rewordings() []string {
	return []string{
		"no node of the quorate cluster", "no node of the cluster",
		"no node of a quorate cluster", "no node that has a quorum",
		"is not part of a quorate cluster", "has no quorum",
		"is not quorate; nothing is launched until it is", "has no quorum; nothing runs until it has one",
		"is not quorate", "has no quorum",
		"or not quorate", "or has no quorum",

		"the fence could not be raised", "a late request could not be blocked",
		"the fence against a late request is raised", "a late request is being blocked",
		"fenced, but the host's", "a late request is blocked, but the host's",
		"fenced and no task found", "a late request is blocked, no task was found",
		"fenced, no task, target untouched", "it is blocked, no task ran, and the target is untouched",
		"it was fenced", "a late request was blocked",
		"its fence stands", "a late request is still blocked",
		"the fence stands while it stays so", "that blocks a late request",
		"the fence of another op", "the protection by another op",
		"the fence was lifted", "writ removed its protection",
		"as it was before the fence", "as it was before",
		"this fence has protected", "writ has protected",
		"no fence has protected", "writ has not protected",
		"that the fence had left", "that writ had left",
		"lift the fence", "remove the protection",
		"lift fence", "remove the protection",

		"The nonce is spent: this writ", "This writ",
		"the nonce stays spent", "this writ never runs again",
		"submitted with its nonce", "submitted with its number",
		"nonce: another document was already submitted under it; every writ needs a nonce of its own",
		"another document was already submitted with its number",
		"no op with this nonce is on record", "no such operation is on record",
		"its nonce can never", "it can never",
		"nonce: the ", "the ",
		"nonce: attempt", "attempt",
		"unless it is withdrawn", "unless it is declined",
		"the request was withdrawn", "the request was declined",
		"shutdown was withdrawn", "shutdown was declined",
		"withdraw that one", "decline that one",
		"withdrawing it takes", "declining it takes",
		"has taken over with epoch", "has taken over as leader number",
		"this one held epoch", "this one was number",
	}
}

var everyday = strings.NewReplacer(Rewordings()...)

// recordedTime matches a time that stands alone, with what precedes it. The names of backups contain times, too, and quoted
// times are values. Both must stay as they are.
var recordedTime = regexp.MustCompile(`(` + example + `(?:\S+ or )?|^|[\s(>])(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?Z)`)

// example precedes a time that shows people what to type.
const example = " such as "

// Plain returns a recorded text in everyday words, and with its times as people read them.
func Plain(text string) string { return PlainTimes(everyday.Replace(text)) }

// PlainTimes only rewords the times of a recorded text.
func PlainTimes(text string) string { return rewordTimes(text, Time) }

// ExactTimes is PlainTimes for evidence and tables: it keeps seconds and their fractions.
func ExactTimes(text string) string {
	return rewordTimes(text, func(t time.Time) string { return t.Format("2006-01-02 15:04:05.999999999 UTC") })
}

func rewordTimes(text string, format func(time.Time) string) string {
	if !strings.Contains(text, "Z") {
		return text
	}
	return recordedTime.ReplaceAllStringFunc(text, func(match string) string {
		parts := recordedTime.FindStringSubmatch(match)
		at, err := time.Parse(time.RFC3339, parts[2])
		if err != nil || strings.HasPrefix(parts[1], example) {
			return match
		}
		return parts[1] + format(at)
	})
}

// Time returns a time as people read it in a sentence.
func Time(t time.Time) string { return t.UTC().Format("2 January 2006, 15:04 UTC") }
