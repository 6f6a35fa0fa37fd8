//go:build slow || long

package client_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"os"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/audit"
)

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}

// Request a guest's removal, sign it, and wait for its end.
func Example() {
	defer serve()() // in production, use writ serve

	ctx := context.Background()
	c := client.Client{URL: os.Getenv("WRIT_URL"), Token: os.Getenv("WRIT_TOKEN")}
	removal := client.Removal("qemu", 100, "web-1", "retired")
	made := must(c.Request(ctx, removal))
	must(c.Sign(ctx, made, removal, must(client.ReadKey("robot.pem"))))
	fmt.Println(must(c.Wait(ctx, made.Nonce, nil)).Outcome)
	// Output: succeeded
}

func ExampleClient_Submit() {
	defer serve()() // in production, use writ serve and writ sign

	c := client.Client{URL: os.Getenv("WRIT_URL"), Token: os.Getenv("WRIT_TOKEN")}
	for range 2 {
		fmt.Println(must(c.Submit(context.Background(), must(os.ReadFile("web-1.writ")), time.Minute)).Outcome)
	}
	// Output:
	// succeeded
	// already-applied
}

func ExampleClient_Keep() {
	defer serve()() // in production, use writ serve

	ctx := context.Background()
	c := client.Client{URL: os.Getenv("WRIT_URL"), Token: os.Getenv("WRIT_TOKEN")}
	made := must(c.Request(ctx, client.Removal("qemu", 101, "db-1", "retired")))
	must(c.Keep(ctx, "qemu", 101, "still needed"))
	fmt.Println(must(c.Order(ctx, made.Nonce, "")).Outcome)
	// Output: kept
}

// A subscriber saves its state together with the cursor. It can then stop anywhere, even in the middle of an op.
// It can't use op.Fold, which needs the op's whole stream.
func ExampleClient_Events_resume() {
	defer serve("web-1.writ")() // in production, use writ serve and writ submit

	ctx := context.Background()
	c := client.Client{URL: os.Getenv("WRIT_URL"), Token: os.Getenv("WRIT_TOKEN")}
	checkpoint := []byte(`{"Signers": {}}`) // a real program keeps it in a file or a database
	for _, stopAfter := range []string{op.TypeLaunching, op.TypeSucceeded} {
		var state struct {
			Cursor  string
			Signers map[string][]op.Signer // of the attempts in flight
		}
		if err := json.Unmarshal(checkpoint, &state); err != nil {
			panic(err)
		}
		for e, err := range c.Events(ctx, client.EventQuery{After: state.Cursor, Streams: []string{"op-"}}) {
			switch v := must(e, err).Value.(type) {
			case *op.Started:
				state.Signers[v.OpID] = v.Signers
			case *op.Succeeded:
				for _, signer := range state.Signers[v.OpID] {
					fmt.Println(v.Class, "succeeded, signed by", signer.Person)
				}
				delete(state.Signers, v.OpID)
			case *op.Failed:
				delete(state.Signers, v.OpID)
			}
			state.Cursor = e.Cursor
			checkpoint = must(json.Marshal(state))
			if e.Type == stopAfter {
				fmt.Println("stopped after", e.Type)
				break
			}
		}
	}
	// Output:
	// stopped after OpLaunching
	// guest-destroy succeeded, signed by robot
	// stopped after OpSucceeded
}

// A projection of one's own reads the events through the running service, which holds the lock on the ledger's folder.
func ExampleClient_Events_projection() {
	defer serve("web-1.writ")() // in production, use writ serve and writ submit

	ctx := context.Background()
	c := client.Client{URL: os.Getenv("WRIT_URL"), Token: os.Getenv("WRIT_TOKEN")}
	byClass := map[op.Class]int{}
	for e, err := range c.Events(ctx, client.EventQuery{Types: []string{op.TypeSucceeded}}) {
		if must(e, err).CaughtUp {
			break // or continue, to stay up to date
		}
		if done, ok := e.Value.(*op.Succeeded); ok {
			byClass[done.Class]++
		}
	}
	fmt.Println(byClass)
	// Output: map[guest-destroy:1]
}

// Package audit checks an export without trusting the service that wrote it.
func Example_checkExport() {
	defer serve("web-1.writ")() // in production, use writ serve and writ submit

	file := must(http.Get(os.Getenv("WRIT_URL") + "/v1/audit/export")).Body // or open a file from writ audit export
	defer file.Close()
	export := must(audit.OpenExport(file, 0))
	report := must(audit.Verify(context.Background(), export, audit.Options{}))
	fmt.Println(report.Sound, report.Findings)
	// Output: true []
}
