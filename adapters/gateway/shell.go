package gateway

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/op"
)

// The host answers a call for a shell with a ticket that opens it. That ticket only goes to the caller: the record of changes keeps
// an answer's status, and the op of an approved shell keeps nothing of the answer.

// topicOf returns the topic of a host-call, or "" for other classes.
func topicOf(in op.Intent) class.Topic {
	c, _ := in.Params.ParseCall() // other classes have no call
	return c.Topic
}

// answerShell forwards or refuses a call for a shell on a node. It returns false if people must be asked, and for other calls.
func (g *Gateway) answerShell(w http.ResponseWriter, r *http.Request, c call.Call, who Caller, in op.Intent) bool {
	if topicOf(in) != class.Shell {
		return false
	}
	if why := whyNoPerson(r, who); why.Exists() {
		g.refuse(w, r, c, call.Verdict{Why: "a shell on a node is only for people who are signed in to the page, and " + why.String()})
		return true
	}
	switch policy, err := g.cfg.Policy(r.Context()); {
	case err != nil:
		ReplyError(w, c.Format, http.StatusInternalServerError, "the policy can't be read: "+err.Error()+"; use SSH meanwhile", nil)
	case policy.ShellPasses(in.Target.Node):
		g.pass(w, r, c, nil)
	case slices.Contains(policy.Document().MissingTopics(), class.Shell):
		// No role could approve this call, so no order is recorded.
		g.refuse(w, r, c, call.Verdict{Why: "a shell on a node can bypass writ: open it on the node itself" + howToGrant(class.Shell)})
	default:
		return false
	}
	return true
}

// whyNoPerson returns why a caller counts as a tool; empty for a person in a browser.
func whyNoPerson(r *http.Request, who Caller) op.Obstacle {
	switch {
	case strings.Contains(who.AuthID, "!"):
		return op.Because("this is an API token")
	case who.Client != who.AuthID:
		return op.Becausef("%s belongs to the tool %s: sign in as another user", who.AuthID, who.Client)
	case !fromBrowser(r):
		return op.Because("this call doesn't come from a browser")
	}
	return op.Obstacle{}
}

// missingTopicHint returns what to append to the refusal of a host-call whose topic no role grants; otherwise "".
func (g *Gateway) missingTopicHint(ctx context.Context, in op.Intent) string {
	policy, err := g.cfg.Policy(ctx)
	if topic := topicOf(in); err == nil && slices.Contains(policy.Document().MissingTopics(), topic) {
		return howToGrant(topic)
	}
	return ""
}

func howToGrant(topic class.Topic) string {
	return fmt.Sprintf(". To let people approve it, add the topic %s to the policy, by hand or with sudo writ setup", topic)
}
