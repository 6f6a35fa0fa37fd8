// Subscribe-go follows the ops of a ledger with the official EventStoreDB
// client, and shows what every subscriber needs: a checkpoint, a filter, and
// a new subscription after the old one was dropped.
//
//	SUBSCRIBE_TO='esdb://reader:secret@writ.example:2113?tlsCAFile=ca.crt' subscribe-go -checkpoint ops.checkpoint
//
// With -request NONCE it follows one request instead, from the click to the end.
//
// The connection string comes from the environment because it may hold a
// password, and everybody on a machine can read the arguments of its programs.
//
// Each event is delivered at least once: the checkpoint is stored after the
// event was handled, so an event whose handling was cut off comes again. After
// a restore of the ledger, all events may come again. A program that acts on
// events must skip the ids that it knows, because VMIDs are reused.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/EventStore/EventStore-Client-Go/v4/esdb"
)

const (
	minPause = 500 * time.Millisecond // before the first try to subscribe again
	maxPause = 30 * time.Second
)

func main() {
	prefix := flag.String("prefix", "op-,outside,ledger", "only events of streams whose names begin with one of these")
	request := flag.String("request", "", "instead, only the events of the request with this nonce")
	file := flag.String("checkpoint", "", "file that keeps how far this subscriber has come (required)")
	flag.Parse()
	if *file == "" {
		fmt.Fprintln(os.Stderr, "-checkpoint is missing: name a file")
		os.Exit(2)
	}

	wanted := streamsWith(strings.Split(*prefix, ","))
	if *request != "" {
		if !wholeNonce.MatchString(*request) {
			fmt.Fprintln(os.Stderr, "-request needs the whole nonce, with at least 32 digits")
			os.Exit(2)
		}
		wanted = eventsOfRequest(*request)
	}

	//nolint:forbidigo // the first context of the program
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := follow(ctx, os.Getenv("SUBSCRIBE_TO"), wanted, checkpoint(*file))
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// follow subscribes until ctx ends, and resumes after the last handled event.
// It only returns errors that a retry can't fix.
func follow(ctx context.Context, url string, wanted selection, c checkpoint) error {
	if rest, ok := strings.CutPrefix(url, "kurrentdb"); ok { // this client only knows the older scheme
		url = "esdb" + rest
	}
	conf, err := esdb.ParseConnectionString(url)
	if err != nil {
		return fmt.Errorf("SUBSCRIBE_TO: %w", err)
	}
	conf.Logger = esdb.NoopLogging()

	for pause := minPause; ; pause = min(2*pause, maxPause) {
		last, err := c.load()
		if err != nil {
			return err
		}

		came, err := subscribe(ctx, conf, wanted, last, c)
		if final(err) {
			return err
		}
		if came { // it worked for a while: this is a new outage
			pause = minPause
		}

		select {
		case <-ctx.Done():
			return nil
		default:
		}

		fmt.Fprintf(os.Stderr, "dropped: %v; trying again in %v\n", err, pause)
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return nil
		}
	}
}

// subscribe follows once, until the subscription is dropped, which always ends
// in an error. It reports whether it received anything.
//
// Each try has a client of its own: a client of version 4.2.0 whose tries to
// connect have all failed stays dead, and answers ConnectionClosed for ever.
func subscribe(
	ctx context.Context, conf *esdb.Configuration, wanted selection, last *lastEvent, c checkpoint,
) (came bool, err error) {
	client, err := esdb.NewClient(conf)
	if err != nil {
		return false, err
	}
	defer func() { _ = client.Close() }()

	from, err := c.resume(ctx, client, last)
	if err != nil {
		return false, err
	}

	s, err := client.SubscribeToAll(ctx, esdb.SubscribeToAllOptions{
		From:   from, // exclusive: the first event comes after it
		Filter: wanted.filter,
	})
	if err != nil {
		return false, err
	}
	defer func() { _ = s.Close() }()
	for {
		m := s.Recv()
		switch {
		case m.EventAppeared != nil:
			e := m.EventAppeared.OriginalEvent()
			if !wanted.has(e) {
				break
			}
			if err := handle(ctx, client, e); err != nil {
				return came, err
			}
			err = c.store(e)
		case m.CheckPointReached != nil:
			// Don't store this position. It has no id, so a restore would go unnoticed.
		case m.CaughtUp != nil:
			fmt.Println("caught up")
		case m.FellBehind != nil:
			fmt.Println("fell behind")
		case m.SubscriptionDropped != nil:
			return came, m.SubscriptionDropped.Error
		}
		if err != nil {
			return came, err
		}
		came = true
	}
}

// handle is where the work of a subscriber goes. If it fails, the event comes
// again.
func handle(ctx context.Context, client *esdb.Client, e *esdb.RecordedEvent) error {
	fmt.Printf("event %d %s@%d %s\n", e.Position.Commit, e.StreamID, e.EventNumber, e.EventType)
	if e.EventType == rollbackAccepted {
		fmt.Println("  the ledger was restored: open orders are void, and the successes that you have seen stay true")
	}

	destroyed, err := describeDestroy(ctx, client, e)
	if destroyed != "" {
		_, err = fmt.Println("  " + destroyed)
	}
	return err
}

// final reports whether retrying is pointless until an operator intervenes.
func final(err error) bool {
	var e *esdb.Error
	if !errors.As(err, &e) { // esdb.FromError only looks at the outermost error
		return false
	}
	switch e.Code() {
	case esdb.ErrorCodeUnauthenticated, // wrong user or password
		esdb.ErrorCodeAccessDenied,       // not signed in, or may not read $all
		esdb.ErrorCodeUnsupportedFeature: // not an event store at all
		return true
	default:
		return false
	}
}
