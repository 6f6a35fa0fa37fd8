package durabletest

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/writ-pve/writ/internal/durable"
)

// A Crash decides what is left of unsynced changes.
type Crash string

// The crashes.
const (
	Kill     Crash = "kill"      // leaves all of them
	PowerCut Crash = "power cut" // leaves none
	// NamesOnly is a power cut after which the names are new, but unsynced files are empty. File systems may write names first.
	NamesOnly Crash = "power cut that keeps names"
)

// databaseMarkers identify the folders of Pebble, which syncs its own files. Its adapters have their own tests for power cuts.
var databaseMarkers = []string{"writ-ledger", "writ-views"}

// An Image is what a crash has left of a file or folder.
type Image struct {
	isFolder bool
	access   fs.FileInfo
	data     []byte
	entries  map[string]*Image
}

// After returns what a crash would leave now.
func (d *Disk) After(crash Crash) *Image {
	d.mu.Lock()
	defer d.mu.Unlock()

	// An open database works in the background. An image that spans such a change would match no moment.
	for {
		before := d.sizes()
		image := d.imageAfter(crash)
		if maps.Equal(before, d.sizes()) {
			return image
		}
	}
}

func (d *Disk) sizes() map[string]int64 {
	sizes := make(map[string]int64)
	d.must(filepath.Walk(d.root, func(path string, info fs.FileInfo, err error) error {
		if err == nil {
			sizes[path] = info.Size()
		}
		d.must(err)
		return nil
	}))
	return sizes
}

func (d *Disk) imageAfter(crash Crash) *Image {
	if crash == Kill {
		now := &Disk{t: d.t}
		defer now.Close()
		now.syncAll(d.root)
		return now.nodeAt(d.root).image()
	}

	d.syncDatabases()
	if crash == NamesOnly {
		return d.withPresentNames(d.root)
	}
	return d.nodeAt(d.root).image()
}

// syncDatabases counts the content of Pebble's folders as synced, and also their deletion.
func (d *Disk) syncDatabases() {
	var present []*node
	d.must(filepath.WalkDir(d.root, func(path string, e fs.DirEntry, err error) error {
		if err == nil && slices.Contains(databaseMarkers, e.Name()) {
			d.syncAll(filepath.Dir(path))
			present = append(present, d.nodeAt(filepath.Dir(path)))
		}
		d.must(err)
		return nil
	}))

	for _, folder := range d.nodes {
		maps.DeleteFunc(folder.entries, func(_ string, n *node) bool {
			isDatabase := slices.ContainsFunc(databaseMarkers, func(marker string) bool { return n.entries[marker] != nil })
			return isDatabase && !slices.Contains(present, n)
		})
	}
}

func (n *node) image() *Image {
	i := &Image{isFolder: n.isFolder, access: n.access, data: n.data, entries: make(map[string]*Image)}
	for name, entry := range n.entries {
		i.entries[name] = entry.image()
	}
	return i
}

func (d *Disk) withPresentNames(path string) *Image {
	i := d.nodeAt(path).image()
	if !i.isFolder {
		return i
	}

	clear(i.entries)
	for name := range d.list(path) {
		i.entries[name] = d.withPresentNames(filepath.Join(path, name))
	}
	return i
}

// Restore stops watching, and replaces the folder with an image.
func (d *Disk) Restore(i *Image) {
	d.Close()
	d.must(os.RemoveAll(d.root))
	d.write(d.root, i)
}

func (d *Disk) write(path string, i *Image) {
	if i.isFolder {
		d.must(os.Mkdir(path, 0o700))
	} else {
		d.must(os.WriteFile(path, i.data, 0o600))
	}
	for name, entry := range i.entries {
		d.write(filepath.Join(path, name), entry)
	}
	if i.access == nil {
		return
	}

	f, err := os.Open(path)
	d.must(err)
	defer f.Close()
	d.must(f.Chmod(i.access.Mode().Perm()))
	d.must(durable.SetOwner(f, i.access))
}
