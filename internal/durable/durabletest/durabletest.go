// Package durabletest interrupts the steps of package durable, and shows what a kill or a power cut would leave of a real folder.
package durabletest

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/writ-pve/writ/internal/durable"
)

// A Disk knows what has been synced below a folder. It doesn't see syncs by other packages.
type Disk struct {
	t    testing.TB
	root string

	mu     sync.Mutex
	before func(durable.Step) error
	nodes  []*node
}

// A node is a file or folder, as of its last sync.
type node struct {
	open     *os.File    // keeps the system from reusing the inode
	id       fs.FileInfo // identifies the inode
	isFolder bool

	access  fs.FileInfo // nil before the first sync
	data    []byte
	entries map[string]*node
}

var disks sync.Map // by root

// Watch watches a folder until the test ends. What the folder holds now counts as synced. before runs before each step, and its
// error replaces that step.
func Watch(t testing.TB, root string, before func(durable.Step) error) *Disk {
	d := &Disk{t: t, root: root, before: before}
	d.syncAll(root)

	disks.Store(root, d)
	durable.Intercept.Store(new(intercept))
	t.Cleanup(d.Close)
	return d
}

// Close stops watching.
func (d *Disk) Close() {
	disks.CompareAndDelete(d.root, d)

	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range d.nodes {
		_ = n.open.Close()
	}
	d.nodes = nil
}

func intercept(s durable.Step, do func() error) error {
	for _, watched := range disks.Range {
		if d, ok := watched.(*Disk); ok && strings.HasPrefix(s.Path+string(filepath.Separator), d.root+string(filepath.Separator)) {
			return d.step(s, do)
		}
	}
	return do()
}

func (d *Disk) step(s durable.Step, do func() error) error {
	if d.before != nil {
		if err := d.before(s); err != nil {
			return &fs.PathError{Op: string(s.Action), Path: s.Path, Err: err}
		}
	}
	if err := do(); err != nil || s.Action != durable.Syncing {
		return err
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	d.sync(s.Path)
	return nil
}

// must ignores files that Pebble has just removed: see [Disk.After].
func (d *Disk) must(err error) {
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.t.Errorf("durabletest: %v", err) // steps also run in other goroutines
	}
}

func (d *Disk) nodeAt(path string) *node {
	info, err := os.Stat(path)
	if err != nil {
		d.must(err)
		return new(node)
	}
	if i := slices.IndexFunc(d.nodes, func(n *node) bool { return os.SameFile(n.id, info) }); i >= 0 {
		return d.nodes[i]
	}

	f, err := os.Open(path)
	d.must(err)
	n := &node{open: f, id: info, isFolder: info.IsDir()}
	d.nodes = append(d.nodes, n)
	return n
}

// list returns a folder's present files and folders.
func (d *Disk) list(folder string) map[string]*node {
	entries, err := os.ReadDir(folder)
	d.must(err)

	nodes := make(map[string]*node)
	for _, e := range entries {
		if e.IsDir() || e.Type().IsRegular() {
			nodes[e.Name()] = d.nodeAt(filepath.Join(folder, e.Name()))
		}
	}
	return nodes
}

func (d *Disk) sync(path string) {
	n := d.nodeAt(path)

	var err error
	n.access, err = os.Stat(path)
	d.must(err)

	if n.isFolder {
		n.entries = d.list(path)
		return
	}
	n.data, err = os.ReadFile(path)
	d.must(err)
}

func (d *Disk) syncAll(path string) {
	d.sync(path)
	for name := range d.nodeAt(path).entries {
		d.syncAll(filepath.Join(path, name))
	}
}
