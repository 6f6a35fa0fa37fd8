package feature

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/wait"
)

// Stream lists a ledger's features. Older versions ignore it.
const Stream = "features"

// TypeUsed is the type of the events of the stream.
const TypeUsed = "FeatureUsed"

// Used says that a feature was used from here on, or was about to be.
type Used struct {
	Feature  string    `json:"feature"`
	Since    string    `json:"since"` // the version that can read it
	What     string    `json:"what"`  // for people
	Agent    string    `json:"agent"`
	Instance string    `json:"instance"`
	At       time.Time `json:"at"`
}

// On returns the recorded features of a ledger, oldest first.
func On(ctx context.Context, store eventstore.Reader) ([]Used, error) {
	var all []Used
	for e, err := range store.ReadStream(ctx, Stream, 0) {
		if errors.Is(err, eventstore.ErrStreamNotFound) {
			break
		}
		var u Used
		if err == nil {
			err = op.Unmarshal(e.Data, &u)
		}
		if err != nil {
			return all, fmt.Errorf("read which features the ledger has: %w", err)
		}
		all = append(all, u)
	}
	return all, nil
}

// IsKnown reports whether this version can read the feature.
func (u Used) IsKnown() bool {
	return slices.ContainsFunc(features, func(f Feature) bool { return f.Name == u.Feature })
}

// CheckKnown returns an error if a newer version has used a feature that this one lacks.
func CheckKnown(used []Used) error {
	for _, u := range slices.Backward(used) {
		if !u.IsKnown() {
			return fmt.Errorf("a newer writ (%.60q) has written this ledger, and this version can't read its feature %.60q",
				u.Since, u.Feature)
		}
	}
	return nil
}

// recordTimeout is how long an event waits until its feature is recorded. An op must not miss its launch for this, as the
// last look at the target expires within seconds.
const recordTimeout = time.Second

// A Store records the features of the events that are appended through it.
type Store struct {
	eventstore.Store

	who     journal.Identity
	now     func() time.Time
	tell    func(*Feature)
	journal *journal.Appender
	one     chan struct{} // holds one element while a feature is announced

	mu    sync.Mutex
	known map[string]bool // recorded features
	told  map[string]bool
}

// NewStore returns a store that calls tell before it appends the first event with a feature. Tell may be called
// concurrently.
func NewStore(store eventstore.Store, who journal.Identity, now func() time.Time, tell func(*Feature)) *Store {
	return &Store{
		Store: store, who: who, now: now, tell: tell, journal: journal.NewAppender(store, Stream),
		one: make(chan struct{}, 1), known: make(map[string]bool), told: make(map[string]bool),
	}
}

// Append implements [eventstore.Appender].
func (s *Store) Append(
	ctx context.Context, stream eventstore.StreamID, expected eventstore.Expected, events ...eventstore.Proposed,
) (eventstore.Appended, error) {
	for _, e := range events {
		for _, f := range Of(e.Type, e.Data) {
			if !s.has(f) {
				s.announce(ctx, f)
			}
		}
	}
	return s.Store.Append(ctx, stream, expected, events...)
}

func (s *Store) has(f *Feature) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.known[f.Name]
}

// announce notifies people of a new feature, and records it. If that fails or takes long, the event is appended
// anyway, because the outcome of an op must be recorded. The next event with the feature tries again.
func (s *Store) announce(ctx context.Context, f *Feature) {
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	if !wait.ForSlot(ctx, s.one) {
		s.tellOnce(f)
		return
	}
	defer func() { <-s.one }()

	if s.has(f) {
		return
	}

	on, err := On(ctx, s.Store)
	for _, u := range on {
		s.learn(u.Feature)
	}
	if s.has(f) {
		return
	}

	s.tellOnce(f)
	if err == nil {
		_, err = s.journal.Append(ctx, f.Name, TypeUsed, func(uint64) ([]byte, error) {
			return op.Marshal(Used{f.Name, f.Since, f.What, s.who.Site.Agent, s.who.Instance, s.now().UTC()})
		})
	}
	if err == nil {
		s.learn(f.Name)
	}
}

func (s *Store) tellOnce(f *Feature) {
	s.mu.Lock()
	told := s.told[f.Name]
	s.told[f.Name] = true
	s.mu.Unlock()
	if !told {
		s.tell(f)
	}
}

func (s *Store) learn(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.known[name] = true
}
