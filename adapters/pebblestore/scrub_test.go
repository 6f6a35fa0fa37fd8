package pebblestore_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/writ-pve/writ/adapters/pebblestore"
)

// An openCounter counts the files that are opened for reading.
type openCounter struct {
	vfs.FS

	opened int
}

func (c *openCounter) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	c.opened++
	return c.FS.Open(name, opts...)
}

func TestScrubIsThrottledUntilClose(t *testing.T) {
	disk, _ := settledLedger(t)
	table := tablesOf(t, disk)[0]

	synctest.Test(t, func(t *testing.T) {
		const closeAfter = 600 * time.Millisecond
		closing := make(chan struct{})
		time.AfterFunc(closeAfter, func() { close(closing) })

		counter, began := &openCounter{FS: disk}, time.Now()
		pebblestore.Scrub(counter, table, 8<<20, closing)

		if took := time.Since(began); counter.opened != 3 || took != closeAfter {
			t.Errorf("checked %d tables of 8 MiB in %v, want 3 until the store closes after %v", counter.opened, took, closeAfter)
		}
	})
}
