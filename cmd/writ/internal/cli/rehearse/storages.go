package rehearse

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

// A storage is a storage as a node lists it.
type storage struct {
	Name    string   `json:"storage"`
	Type    string   `json:"type"`
	Content string   `json:"content"`
	Active  api.Flag `json:"active"`
}

func (s storage) holds(content ...string) bool {
	return slices.ContainsFunc(strings.Split(s.Content, ","), func(c string) bool { return slices.Contains(content, c) })
}

func (s storage) holdsMachines() bool   { return s.holds("images", "vm-vol") }
func (s storage) holdsContainers() bool { return s.holds("rootdir", "ct-vol") }

// isFileBased reports whether a type of storage keeps disks as files. Snapshots then need qcow2, which containers can't use.
func isFileBased(storageType string) bool {
	return slices.Contains([]string{"dir", "nfs", "cifs", "glusterfs"}, storageType)
}

// findNode returns the named node or, if name is empty, the node that serves the API call.
func (h host) findNode(ctx context.Context, name string) (string, error) {
	nodes, err := h.Reader.Typed().Members(ctx)
	if err != nil {
		return "", err
	}
	var names []string
	for _, n := range nodes {
		if n.Name == name || (name == "" && n.Local == 1) {
			return n.Name, nil
		}
		names = append(names, n.Name)
	}
	return "", console.Usagef("--node: %q is not one of %s", name, strings.Join(names, ", "))
}

// storages lists the active storages of a node, sorted by name.
func (h host) storages(ctx context.Context, node string) ([]storage, error) {
	var all []storage
	if err := h.Do(ctx, http.MethodGet, "/nodes/"+node+"/storage", url.Values{"enabled": {"1"}}, &all); err != nil {
		return nil, err
	}
	slices.SortFunc(all, func(a, b storage) int { return strings.Compare(a.Name, b.Name) })
	return slices.DeleteFunc(all, func(s storage) bool { return !bool(s.Active) }), nil
}

// A volume is a row of a storage's content.
type volume struct {
	ID    string     `json:"volid"`
	Size  api.Number `json:"size"`
	Notes string     `json:"notes"`
}

func (h host) content(ctx context.Context, node, storage string, filter url.Values) ([]volume, error) {
	var rows []volume
	err := h.Do(ctx, http.MethodGet, "/nodes/"+node+"/storage/"+storage+"/content", filter, &rows)
	return rows, err
}

// A template is the archive that a container is made from.
type template volume

// gibibytes returns the size of a disk that has room for the unpacked template.
func (t template) gibibytes() int64 {
	const maxCompression = 8
	return (int64(t.Size)*maxCompression)>>30 + 1
}

// smallestTemplate returns the template that unpacks fastest; false if the node has none.
func (h host) smallestTemplate(ctx context.Context, node string, storages []storage) (template, bool, error) {
	var all []volume
	for _, s := range storages {
		if !s.holds("vztmpl") {
			continue
		}
		rows, err := h.content(ctx, node, s.Name, url.Values{"content": {"vztmpl"}})
		if err != nil {
			return template{}, false, fmt.Errorf("look for a template (--no-container skips that): %w", err)
		}
		all = append(all, rows...)
	}
	if len(all) == 0 {
		return template{}, false, nil
	}
	return template(slices.MinFunc(all, func(a, b volume) int { return cmp.Compare(a.Size, b.Size) })), true, nil
}

// chooseStorages returns the storages that the flag or the user names.
func (d *drill) chooseStorages(ctx context.Context, node string, all []storage) ([]storage, error) {
	usable := slices.DeleteFunc(slices.Clone(all), func(s storage) bool { return !s.holdsMachines() && !s.holdsContainers() })
	if len(usable) == 0 {
		return nil, fmt.Errorf("node %s has no active storage for the disks of guests: name another one with --node", node)
	}

	if len(d.flags.storages) > 0 {
		chosen, err := pick(usable, strings.Join(d.flags.storages, ","))
		if err != nil {
			return nil, console.Usagef("--storage: %w", err)
		}
		return chosen, nil
	}

	var defaults, types []string // the first storage of each type is a default
	d.say("Storages of node %s:", node)
	for _, s := range usable {
		d.say("  %s (%s)", s.Name, s.Type)
		if !slices.Contains(types, s.Type) {
			defaults = append(defaults, s.Name)
			types = append(types, s.Type)
		}
	}

	const tries = 3
	for try := 1; ; try++ {
		typed, err := d.Ask(ctx, "Storages to try (names, or all)", strings.Join(defaults, ", "))
		if err != nil {
			return nil, err
		}
		chosen, err := pick(usable, typed)
		if err == nil || try == tries {
			return chosen, err
		}
		d.say("%v", err)
	}
}

// pick returns the storages that list names, without duplicates.
func pick(usable []storage, list string) ([]storage, error) {
	var chosen []storage
	for _, name := range strings.Fields(strings.ReplaceAll(list, ",", " ")) {
		i := slices.IndexFunc(usable, func(s storage) bool { return s.Name == name })
		switch {
		case i < 0 && strings.EqualFold(name, "all"):
			return usable, nil
		case i < 0:
			return nil, fmt.Errorf("%q is not an active storage for guests: choose from %s", name, namesOf(usable))
		case !slices.Contains(chosen, usable[i]):
			chosen = append(chosen, usable[i])
		}
	}
	if len(chosen) == 0 {
		return nil, errors.New("no storage is named: choose from " + namesOf(usable))
	}
	return chosen, nil
}

func namesOf(storages []storage) string {
	names := make([]string, len(storages))
	for i, s := range storages {
		names[i] = s.Name
	}
	return strings.Join(names, ", ")
}

// containerStorage picks the storage for the container, and prefers one with snapshots. It returns false if none holds containers.
func containerStorage(chosen []storage) (best storage, found bool) {
	for _, s := range chosen {
		if !s.holdsContainers() {
			continue
		}
		if !isFileBased(s.Type) && s.Type != "lvm" {
			return s, true
		}
		if !found {
			best, found = s, true
		}
	}
	return best, found
}
