package projections_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/viewtest"
)

// typeCounts is a projection that counts the events of each type.
type typeCounts struct{}

func (typeCounts) Name() string              { return "types" }
func (typeCounts) Format() int               { return 1 }
func (typeCounts) Filter() eventstore.Filter { return eventstore.Filter{} }

func (typeCounts) Apply(ctx context.Context, view *projections.Changes, e projections.Event) error {
	count, err := projections.Row[int](ctx, view, "t"+e.Type)
	if err != nil {
		return err
	}
	view.SetValue("t"+e.Type, count+1)
	return nil
}

// A runner feeds a projection in the background. ReadCurrent also sees the events that the runner hasn't applied yet.
func Example() {
	ctx, stop := context.WithCancel(context.Background())
	ledger := storetest.NewMemory("3f9c2ab41d6e4a70")
	runner := projections.New(ledger, "memory", viewtest.NewMemory(), typeCounts{}, slog.New(slog.DiscardHandler))
	stopped := make(chan error)
	go func() { stopped <- runner.Run(ctx) }()

	_, err := ledger.Append(ctx, "notes", eventstore.NoStream(),
		eventstore.Proposed{ID: [16]byte{1}, Type: "NoteAdded", Data: []byte("{}"), Metadata: []byte("{}")},
		eventstore.Proposed{ID: [16]byte{2}, Type: "NoteAdded", Data: []byte("{}"), Metadata: []byte("{}")})
	if err != nil {
		log.Fatal(err)
	}

	err = runner.ReadCurrent(ctx, func(view projections.ViewReader, _ eventstore.Cursor) error {
		count, err := projections.Row[int](ctx, view, "tNoteAdded")
		fmt.Println(count, "notes")
		return err
	})
	if err != nil {
		log.Fatal(err)
	}

	stop()
	<-stopped
	// Output: 2 notes
}
