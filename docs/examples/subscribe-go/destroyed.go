package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"

	"github.com/EventStore/EventStore-Client-Go/v4/esdb"
)

// attemptToken matches the credentials with which writ sends its own calls.
var attemptToken = regexp.MustCompile(`!w-[0-9a-f]{40}-\d+$`)

// describeDestroy says which guest was destroyed, at whose request and with whose approval. It returns "" for any other event.
func describeDestroy(ctx context.Context, client *esdb.Client, e *esdb.RecordedEvent) (string, error) {
	var data struct {
		Class, Name, User, UPID, Failed string
		Expected                        bool
		Target                          struct{ Guest *struct{ VMID int } }
	}
	if json.Unmarshal(e.Data, &data) != nil || data.Target.Guest == nil {
		return "", nil //nolint:nilerr // other programs may share the database
	}

	vmid := data.Target.Guest.VMID
	switch {
	case e.EventType == "DestroyedOutside":
		fate := "was destroyed"
		if data.UPID == "" || data.Failed != "" { // it is missing without a task, or the task has failed
			fate = "may have been destroyed"
		}
		if data.Expected && attemptToken.MatchString(data.User) {
			return fmt.Sprintf("%s (%d) %s by an attempt that this ledger has lost", cmp.Or(data.Name, "a guest"), vmid, fate), nil
		}
		return fmt.Sprintf("%s (%d) %s outside writ by %s, without approval",
			cmp.Or(data.Name, "a guest"), vmid, fate, cmp.Or(data.User, "an unknown user")), nil
	case e.EventType != "OpSucceeded" || data.Class != "guest-destroy":
		return "", nil
	}

	start, err := startOf(ctx, client, e)
	if err != nil {
		return "", err
	}

	// The start has the envelope in base64, and that has the signed document in base64.
	var envelope struct{ Payload []byte }
	var document struct {
		RequestedBy string `json:"requested_by"`
	}
	if err := json.Unmarshal(start.Envelope, &envelope); err != nil {
		return "", err
	}
	if err := json.Unmarshal(envelope.Payload, &document); err != nil {
		return "", err
	}

	var people []string
	for _, s := range start.Signers {
		people = append(people, s.Person)
	}
	approval := "approved by"
	if start.Standing != nil {
		approval = "under a standing order of"
	}

	return fmt.Sprintf("%s (%d) was destroyed at the request of %s, %s %s",
		cmp.Or(start.Facts.Name, "a guest"), vmid, document.RequestedBy, approval, strings.Join(people, ", ")), nil
}

type opStarted struct {
	Envelope []byte
	Facts    struct{ Name string }
	Signers  []struct{ Person string }
	Standing *struct{}
}

// startOf reads the start of the attempt that an event belongs to. It may be older than the checkpoint.
func startOf(ctx context.Context, client *esdb.Client, e *esdb.RecordedEvent) (start opStarted, _ error) {
	back := esdb.ReadStreamOptions{Direction: esdb.Backwards, From: esdb.Revision(e.EventNumber)}
	stream, err := client.ReadStream(ctx, e.StreamID, back, e.EventNumber+1)
	if err != nil {
		return start, err
	}
	defer stream.Close()
	for {
		earlier, err := stream.Recv()
		if err != nil {
			return start, err
		}
		if earlier.Event.EventType == "OpStarted" {
			err = json.Unmarshal(earlier.Event.Data, &start)
			return start, err
		}
	}
}
