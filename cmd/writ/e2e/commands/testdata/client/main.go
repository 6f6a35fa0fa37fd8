// Client appends, reads, follows and deletes events with an official client, and prints what the server answers. Its
// argument is the connection string.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/EventStore/EventStore-Client-Go/v4/esdb"
	"github.com/google/uuid"
)

func main() {
	if err := run(context.Background(), os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context, url string) error {
	conf, err := esdb.ParseConnectionString(url)
	if err != nil {
		return err
	}
	conf.Logger = esdb.NoopLogging()
	client, err := esdb.NewClient(conf)
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()

	event := func(text string) esdb.EventData {
		return esdb.EventData{EventID: uuid.New(), EventType: "Tested", ContentType: esdb.ContentTypeJson, Data: []byte(text)}
	}
	first := event("1")
	for _, events := range [][]esdb.EventData{{first, event("2")}, {first}, {event("3")}} {
		done, err := client.AppendToStream(ctx, "s", esdb.AppendToStreamOptions{ExpectedRevision: esdb.NoStream{}}, events...)
		var refused *esdb.Error
		switch {
		case err == nil:
			fmt.Println("appended up to", done.NextExpectedVersion)
		case errors.As(err, &refused) && refused.Code() == esdb.ErrorCodeWrongExpectedVersion:
			fmt.Println("wrong revision")
		default:
			return err
		}
	}

	all, err := client.ReadAll(ctx, esdb.ReadAllOptions{Direction: esdb.Backwards, From: esdb.End{}}, 1)
	if err != nil {
		return err
	}
	defer all.Close()
	last, err := all.Recv()
	if err != nil {
		return err
	}
	fmt.Printf("newest is %s@%d %s\n", last.Event.StreamID, last.Event.EventNumber, last.Event.Data)

	s, err := client.SubscribeToStream(ctx, "s", esdb.SubscribeToStreamOptions{From: esdb.Start{}})
	if err != nil {
		return err
	}
	defer func() { _ = s.Close() }()
	for live := false; !live; {
		switch m := s.Recv(); {
		case m.EventAppeared != nil:
			fmt.Printf("event %s\n", m.EventAppeared.Event.Data)
		case m.CaughtUp != nil:
			live = true
		case m.SubscriptionDropped != nil:
			return m.SubscriptionDropped.Error
		}
	}

	if _, err := client.DeleteStream(ctx, "s", esdb.DeleteStreamOptions{ExpectedRevision: esdb.Revision(1)}); err != nil {
		return err
	}
	gone, err := client.ReadStream(ctx, "s", esdb.ReadStreamOptions{}, 1)
	if err == nil {
		defer gone.Close()
		_, err = gone.Recv()
	}
	var missing *esdb.Error
	if !errors.As(err, &missing) || missing.Code() != esdb.ErrorCodeResourceNotFound {
		return fmt.Errorf("a deleted stream: got %w, want not found", err)
	}
	fmt.Println("deleted")
	return nil
}
