package pebbleviews

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/cockroachdb/pebble/v2"

	"github.com/writ-pve/writ/projections"
)

// A view implements [View].
type view struct {
	store        *store
	name         string
	lower, upper []byte           // bounds of its keys
	snapshot     *pebble.Snapshot // nil: reads return the newest state
}

func (v *view) reader(db *pebble.DB) pebble.Reader {
	if v.snapshot != nil {
		return v.snapshot
	}
	return db
}

func (v *view) Snapshot(ctx context.Context, read func(projections.ViewReader) error) error {
	if err := v.store.begin(); err != nil {
		return fmt.Errorf("read view %s: %w", v.name, err)
	}
	defer v.store.calls.Done()
	then := *v
	err := v.use(ctx, "read", func(db *pebble.DB) error {
		// After a halt, NewSnapshot may never return.
		made := make(chan *pebble.Snapshot, 1)
		err := unlessHalted(v.store.fs, func() error { made <- db.NewSnapshot(); return nil })
		if err == nil {
			then.snapshot = <-made
		}
		return err
	})
	if err != nil {
		return err
	}
	return errors.Join(read(&then), unlessHalted(v.store.fs, func() error { return own(then.snapshot.Close()) }))
}

func (v *view) key(key string) []byte {
	return append(v.lower[:len(v.lower):len(v.lower)], key...)
}

// use calls the database unless it is closed or halted.
func (v *view) use(ctx context.Context, what string, call func(db *pebble.DB) error) error {
	err := v.store.begin()
	if err == nil {
		defer v.store.calls.Done()
		err = errors.Join(ctx.Err(), v.store.fs.Reason())
	}
	if err == nil {
		err = call(v.store.db)
	}
	if err != nil {
		return fmt.Errorf("%s view %s: %w", what, v.name, err)
	}
	return nil
}

func (v *view) Get(ctx context.Context, key string) (value []byte, found bool, err error) {
	err = v.use(ctx, "read", func(db *pebble.DB) error {
		have, closer, err := v.reader(db).Get(v.key(key))
		if errors.Is(err, pebble.ErrNotFound) {
			return nil
		}
		if err != nil {
			return own(err)
		}
		value, found = append([]byte{}, have...), true
		return own(closer.Close())
	})
	return value, found, err
}

func (v *view) Scan(ctx context.Context, prefix string) iter.Seq2[projections.Entry, error] {
	return v.ScanFrom(ctx, prefix, "")
}

func (v *view) ScanFrom(ctx context.Context, prefix, from string) iter.Seq2[projections.Entry, error] {
	return func(yield func(projections.Entry, error) bool) {
		stopped := false
		err := v.use(ctx, "scan", func(db *pebble.DB) (err error) {
			lower := v.key(prefix)
			upper := after(lower)
			if from > prefix {
				lower = v.key(from)
			}
			if bytes.Compare(lower, upper) >= 0 {
				return nil // from is after all keys with the prefix
			}

			it, err := v.reader(db).NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
			if err != nil {
				return own(err)
			}
			defer func() { err = errors.Join(err, own(it.Close())) }()

			for ok := it.First(); ok; ok = it.Next() {
				if err := ctx.Err(); err != nil {
					return err
				}
				value, err := it.ValueAndErr()
				if err != nil {
					return own(err)
				}
				e := projections.Entry{Key: string(it.Key()[len(v.lower):]), Value: bytes.Clone(value)}
				if stopped = !yield(e, nil); stopped {
					return nil
				}
			}
			return own(it.Error())
		})
		if err != nil && !stopped {
			yield(projections.Entry{}, err)
		}
	}
}

// after returns the first key after all keys with a prefix. There is one, because every prefix starts with a
// view's name.
func after(prefix []byte) []byte {
	end := bytes.Clone(prefix)
	for end[len(end)-1] == 0xff {
		end = end[:len(end)-1]
	}
	end[len(end)-1]++
	return end
}

func (v *view) Commit(ctx context.Context, b projections.Batch) error {
	return v.write(ctx, "commit", func(w *pebble.Batch) error {
		for _, e := range b.Set {
			if err := w.Set(v.key(e.Key), e.Value, nil); err != nil {
				return err
			}
		}
		for _, key := range b.Delete {
			if err := w.Delete(v.key(key), nil); err != nil {
				return err
			}
		}
		return nil
	})
}

func (v *view) Clear(ctx context.Context) error {
	return v.write(ctx, "clear", func(w *pebble.Batch) error {
		return w.DeleteRange(v.lower, v.upper, nil)
	})
}

func (v *view) write(ctx context.Context, what string, fill func(*pebble.Batch) error) error {
	return v.use(ctx, what, func(db *pebble.DB) error {
		w := db.NewBatch()
		if err := fill(w); err != nil {
			return own(errors.Join(err, w.Close()))
		}
		return unlessHalted(v.store.fs, func() error {
			return own(errors.Join(w.Commit(pebble.NoSync), w.Close()))
		})
	})
}

// own hides pebble's error types.
func own(err error) error {
	if err == nil {
		return nil
	}
	return errors.New(err.Error())
}
