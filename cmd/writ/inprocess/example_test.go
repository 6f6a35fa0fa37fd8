package inprocess_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"

	"github.com/writ-pve/writ/cmd/writ/inprocess"
	"github.com/writ-pve/writ/internal/exampletest"
)

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}

// A writ takes effect once, however often the program runs it.
func Example() {
	defer exampletest.Install()() // stands in for writ init and writ sign

	ctx := context.Background()
	service := must(inprocess.Open(ctx, "writ.yaml", inprocess.Options{}))
	defer service.Close()
	writ := must(os.ReadFile("web-1.writ"))
	fmt.Println(must(service.RunSignedJob(ctx, writ)).Outcome) // succeeded
	fmt.Println(must(service.RunSignedJob(ctx, writ)).Outcome) // already-applied

	for key, err := range service.AppliedKeys(ctx) {
		fmt.Println(must(key, err).Nonce, key.State)
	}
	fmt.Println(len(must(service.RecoveryQueue(ctx))), "unfinished")
	// Output:
	// succeeded
	// already-applied
	// 00112233… succeeded
	// 0 unfinished
}

func ExampleExecutor() {
	defer exampletest.Install()() // stands in for writ init and writ sign

	// Without reused connections, a Transport never retries. It follows no redirects either.
	transport := &http.Transport{DisableKeepAlives: true}
	send := func(ctx context.Context, call inprocess.Call) (string, error) {
		fmt.Println(call.Op.Class, call.Op.Expect.Name)
		req, err := http.NewRequestWithContext(ctx, call.Method, call.URL, nil)
		if err != nil {
			return "", fmt.Errorf("%w: %w", inprocess.ErrNotSent, err)
		}
		req.Header.Set("Authorization", "PVEAPIToken="+call.TokenID+"="+call.Secret)
		resp, err := transport.RoundTrip(req)
		if err != nil {
			return "", err
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			return "", errors.New(resp.Status)
		}
		var reply struct{ Data string }
		err = json.NewDecoder(resp.Body).Decode(&reply)
		return reply.Data, err
	}

	ctx := context.Background()
	service := must(inprocess.Open(ctx, "writ.yaml", inprocess.Options{Executor: send}))
	defer service.Close()
	fmt.Println(must(service.RunSignedJob(ctx, must(os.ReadFile("web-1.writ")))).Outcome)
	// Output:
	// guest-destroy web-1
	// succeeded
}
