package mcpserver

import (
	"context"
	"fmt"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
)

const (
	// inputRequestsSince is the first version of the protocol in which servers don't call clients.
	inputRequestsSince = "2026-07-28"
	// offerTime limits the wait for a user who doesn't answer. Many clients give up on a tool after a minute.
	offerTime = 30 * time.Second
)

// offerLink asks the client's user to open a request's link. The request exists by now, so the agent must learn its id and
// link whatever becomes of the offer. It returns nil, or a result that the tool must return in place of its own.
func offerLink(ctx context.Context, session *mcp.ServerSession, v requestView) *mcp.CallToolResult {
	offer := &mcp.ElicitParams{
		Mode:          "url",
		ElicitationID: v.Request,
		URL:           v.Link,
		Message:       fmt.Sprintf("An agent requests %s of %s. Open the request to approve it?", v.Class, v.Target),
	}
	if session.InitializeParams().ProtocolVersion >= inputRequestsSince {
		// The client makes the offer and repeats the call, which returns the same request by its key. If the client fails
		// instead, the server never hears of it. So id and link are in the offer's name, which the client's error can quote.
		return &mcp.CallToolResult{
			InputRequests: mcp.InputRequestMap{"request " + v.Request + " was made and waits at " + v.Link: offer},
		}
	}
	ctx, cancel := context.WithTimeout(ctx, offerTime)
	defer cancel()
	_, _ = session.Elicit(ctx, offer) // the tool's answer has the link, too
	return nil
}

// opensLinks reports whether the client can ask its user to open a link.
func opensLinks(call *mcp.CallToolRequest) bool {
	p := call.Session.InitializeParams()
	if p == nil || p.Capabilities == nil {
		return false
	}
	return p.Capabilities.Elicitation != nil && p.Capabilities.Elicitation.URL != nil
}

// markShown reports whether the link of a request is shown for the first time.
func (s *server) markShown(request string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	first := !s.shown[request]
	s.shown[request] = true
	return first
}
