package notice

import (
	"regexp"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/internal/text"
)

// Rewordings returns pairs of a phrase in old records and its everyday wording. Where several match, the first counts.
//
// Records can't change, so they are reworded on display. Only whole phrases are replaced, because a guest can be named fence. Don't
// add a pair for a new text: write that in everyday words.
func Rewordings() []string {
	return []string{
		"no node of the quorate cluster", "no node of the cluster",
		"no node of a quorate cluster", "no node that has a quorum",
		"is not part of a quorate cluster", "has no quorum",
		"is not quorate; nothing is launched until it is", "has no quorum; nothing runs until it has one",
		"is not quorate", "has no quorum",
		"or not quorate", "or has no quorum",

		"the fence could not be raised", "a late call could not be blocked",
		"the fence against a late request is raised", "a late call is being blocked",
		"fenced, but the host's", "a late call is blocked, but the host's",
		"fenced and no task found", "a late call is blocked, no task was found",
		"fenced, no task, target untouched", "it is blocked, no task ran, and the target is untouched",
		"it was fenced", "a late call was blocked",
		"its fence stands", "a late call is still blocked",
		"the fence stands while it stays so", "that blocks a late call",
		"the fence of another op", "the protection by another op",
		"the fence was lifted", "writ removed its protection",
		"as it was before the fence", "as it was before",
		"this fence has protected", "writ has protected",
		"no fence has protected", "writ has not protected",
		"that the fence had left", "that writ had left",
		"lift the fence", "remove the protection",
		"lift fence", "remove the protection",

		// On record, "request" can also mean the call to the host.
		"against a late request", "against a late call",
		"a late request can't be ruled out", "a late call can't be ruled out",
		"so that a late request", "so that a late call",
		"a lost request", "a lost call",
		"the lost request", "the lost call",
		"check for lost requests", "check for lost calls",
		"the request may still be pending", "the call may still be pending",
		"the request was delivered", "the call was delivered",
		"the request was then delivered", "the call was then delivered",
		"the request was held up", "the call was held up",
		"the request never took effect", "the call never took effect",
		"the request was sent", "the call was sent",
		"the request may be in transit", "the call may be in transit",
		"the request no longer matches it", "the call no longer matches it",
		"the request may still match it", "the call may still match it",
		"The request ended with:", "The call ended with:",
		"a request already past", "a call already past",
		"a request still waiting in the host", "a call still waiting in the host",
		"holds back a request of class", "holds back a call of class",
		"a request that the host may have", "a call that the host may have",
		"its request may have started", "its call may have started",
		"its request or task", "its call or task",
		"whose request may still act", "whose call may still act",
		"no answer to its request", "no answer to its call",
		"the fence against its request", "the guard against its call",

		"writ was taken back:", "writ was declined:",
		"writ was voided while", "writ was declined while",
		"it was voided; nothing was sent", "it was declined; nothing was sent",
		"taken back before it ran:", "it can never run:", // it may also have expired, or its guest was kept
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
		"its order has expired", "its request has expired",
		"its order expires before", "its request expires before",
		"its order is void", "its request is void",
		"withdraw that one", "decline that one",
		"withdrawing it takes", "declining it takes",
		"has taken over with epoch", "has taken over as leader number",
		"this one held epoch", "this one was number",
	}
}

var everyday = strings.NewReplacer(Rewordings()...)

// BeforeReason is a regular expression for the phrases after which a text quotes a person's reason. Such texts are on record, and
// travel inside errors and other texts, so only the phrase shows that a reason follows. New texts should put a reason in “ and ”.
const BeforeReason = `“|it was kept at |was kept by |was kept after this was requested: |shutdown was withdrawn: |` +
	`(?:it|writ|shutdown) was declined: |it can never run: |the request has ended: |taken back(?::| before it ran:| by) |` +
	`(?:was revoked|are frozen|frozen again) by |refused by \S+: `

var (
	beforeReason = regexp.MustCompile(BeforeReason)
	lineEnds     = regexp.MustCompile(`[\n-\r\x{85}\x{2028}\x{2029}]+`)
)

// Reword returns a recorded text in everyday words. Its times stay as they are. Nothing marks the end of a person's reason, so all
// that follows [BeforeReason] keeps its words, on one line.
func Reword(recorded string) string {
	at := beforeReason.FindStringIndex(recorded)
	if at == nil {
		return everyday.Replace(recorded)
	}
	return everyday.Replace(recorded[:at[1]]) + oneLine(recorded[at[1]:])
}

// oneLine keeps the second line of a person's text from passing for writ's own.
func oneLine(words string) string { return lineEnds.ReplaceAllString(words, " ") }

// reasonText returns why a caller or the service has ended an order. Only the service's reasons are reworded.
func reasonText(by, reason string) string {
	if bin.IsCaller(by) {
		return PlainTimes(oneLine(reason))
	}
	return Plain(reason)
}

// Plain returns a recorded text in everyday words, and with its times as people read them.
func Plain(recorded string) string { return text.PlainTimes(Reword(recorded)) }

// PlainTimes only rewords the times of a recorded text.
func PlainTimes(recorded string) string { return text.PlainTimes(recorded) }

// ExactTimes is PlainTimes for evidence and tables: it keeps seconds and their fractions.
func ExactTimes(recorded string) string { return text.ExactTimes(recorded, time.UTC) }

// Time returns a time as people read it in a sentence.
func Time(t time.Time) string { return text.Time(t) }
