//go:build slow || long

package mcpserver

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
)

func TestUnansweredOfferEndsBeforeClientsGiveUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := mcp.NewInMemoryTransports()
		session, err := mcp.NewServer(&mcp.Implementation{Name: "writ"}, nil).Connect(t.Context(), near, nil)
		if err != nil {
			t.Fatal(err)
		}
		client, err := mcp.NewClient(&mcp.Implementation{Name: "test"}, &mcp.ClientOptions{
			Capabilities: &mcp.ClientCapabilities{Elicitation: &mcp.ElicitationCapabilities{URL: &mcp.URLElicitationCapabilities{}}},
			ElicitationHandler: func(ctx context.Context, _ *mcp.ElicitRequest) (*mcp.ElicitResult, error) {
				<-ctx.Done()
				return nil, ctx.Err()
			},
		}).Connect(t.Context(), far, &mcp.ClientSessionOptions{ProtocolVersion: "2025-11-25"})
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		began := time.Now()
		instead := offerLink(t.Context(), session, requestView{Request: "1", Link: "https://writ.example.org/#/request/1"})
		if waited := time.Since(began); instead != nil || waited == 0 || waited >= time.Minute {
			t.Errorf("got %+v after %s, want the tool's own result within a minute", instead, waited)
		}
	})
}
