package inventory

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/wait"
)

// Before a volume is removed, the configurations of all guests are read, because any of them
// may refer to it. In a large cluster that takes seconds, so searches share the
// reads. A search says how old a read may be, and a read that failed isn't kept.

// A Mention is something that a guest's configuration refers to: a volume, a device, a folder or a network interface.
type Mention struct{ Key, Value string }

// readsAtOnce limits how many configurations are read from a node at a time, by all searches
// together. A node answers with three processes, and others want answers too.
const readsAtOnce = 8

// keepReads is how long reads are kept. No search accepts one that old.
const keepReads = 2 * time.Minute

// configReads are the reads of guests' configurations, by their paths.
type configReads struct {
	mu    sync.Mutex
	reads map[string]*configRead   // guarded by mu: successful ones, and those under way
	slots map[string]chan struct{} // guarded by mu: one for each read that a node is answering
}

// A configRead is one read of a configuration.
type configRead struct {
	began time.Time

	done      chan struct{} // closed when the fields below are set
	mentions  []Mention
	err       error
	abandoned bool // its caller gave up, which says nothing about the guest
}

// since reports whether the read began at a time or later, by both clocks: the monotonic one
// may stand still while a machine sleeps, and the other one can be set.
func (r *configRead) since(t time.Time) bool {
	return !r.began.Before(t) && !r.began.Round(0).Before(t.Round(0))
}

// Mentions returns what a guest refers to: in its configuration as it is in force, and as it
// will be after a restart. The host was asked at the given time or later.
func (cl *Cluster) Mentions(ctx context.Context, g Placement, since time.Time) ([]Mention, error) {
	return cl.shareRead(ctx, g, pendingPath(g), since, pendingMentions)
}

// readConfigMentions returns what one configuration of a guest refers to, such as that of a
// snapshot. Unlike Mentions it includes raw LXC options.
func (cl *Cluster) readConfigMentions(ctx context.Context, g Placement, query string, since time.Time) ([]Mention, error) {
	return cl.shareRead(ctx, g, api.GuestPath(g.Node, g.Guest)+"/config"+query, since, configMentions)
}

// sortByLastRead sorts guests by when their configurations were last read. All searches then
// read in the same order, whenever they began, and each read serves all of them.
func (cl *Cluster) sortByLastRead(guests []Placement) {
	c := &cl.configs
	c.mu.Lock()
	defer c.mu.Unlock()
	read := make(map[op.Guest]time.Time, len(guests))
	for _, g := range guests {
		if r := c.reads[pendingPath(g)]; r != nil {
			read[g.Guest] = r.began
		}
	}
	slices.SortStableFunc(guests, func(a, b Placement) int { return read[a.Guest].Compare(read[b.Guest]) })
	for path, r := range c.reads {
		if time.Since(r.began) > keepReads {
			delete(c.reads, path)
		}
	}
}

func pendingPath(g Placement) string { return api.GuestPath(g.Node, g.Guest) + "/pending" }

// A mentionParser extracts the mentions from the host's reply.
type mentionParser func(op.GuestType, api.Reply) ([]Mention, error)

// shareRead reads one path of a guest, unless another caller has done so since the given time
// or is doing so.
func (cl *Cluster) shareRead(ctx context.Context, g Placement, path string, since time.Time, parse mentionParser) ([]Mention, error) {
	for {
		r, mine := cl.configs.join(path, since)
		if mine {
			r.mentions, r.err = cl.readMentions(ctx, g, path, parse)
			r.abandoned = r.err != nil && ctx.Err() != nil
			if r.err != nil {
				cl.configs.forget(path, r)
			}
			close(r.done)
			return r.mentions, r.err
		}
		select {
		case <-r.done:
		case <-ctx.Done():
			return nil, fmt.Errorf("GET %s: %w", path, ctx.Err())
		}
		if !r.abandoned {
			return r.mentions, r.err
		}
	}
}

// join returns a read that began at the given time or later. If mine is true, the read is new, and the caller must carry it out.
func (c *configReads) join(path string, since time.Time) (r *configRead, mine bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r := c.reads[path]; r != nil && r.since(since) {
		return r, false
	}
	if c.reads == nil {
		c.reads = make(map[string]*configRead)
	}
	r = &configRead{began: time.Now(), done: make(chan struct{})}
	c.reads[path] = r
	return r, true
}

// forget drops a read that failed: the next search asks again.
func (c *configReads) forget(path string, r *configRead) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.reads[path] == r {
		delete(c.reads, path)
	}
}

func (c *configReads) slotsOf(node string) chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.slots == nil {
		c.slots = make(map[string]chan struct{})
	}
	if c.slots[node] == nil {
		c.slots[node] = make(chan struct{}, readsAtOnce)
	}
	return c.slots[node]
}

func (cl *Cluster) readMentions(ctx context.Context, g Placement, path string, parse mentionParser) ([]Mention, error) {
	slots := cl.configs.slotsOf(g.Node)
	if !wait.ForSlot(ctx, slots) {
		return nil, fmt.Errorf("GET %s: %w", path, ctx.Err())
	}
	defer func() { <-slots }()
	reply, err := cl.getConfig(api.ReadAgain(ctx), g.Node, g.Guest, path) // other searches use it, too
	if err != nil {
		return nil, err
	}
	found, err := parse(g.Guest.Type, reply)
	if err != nil {
		return nil, fmt.Errorf("GET %s: %w", path, err)
	}
	return found, nil
}

// pendingMentions parses a configuration with the changes that wait for a restart.
func pendingMentions(typ op.GuestType, r api.Reply) ([]Mention, error) {
	var rows []struct {
		Key     string         `json:"key"`
		Value   jsontext.Value `json:"value"`
		Pending jsontext.Value `json:"pending"`
	}
	if err := r.Decode(&rows); err != nil {
		return nil, err
	}
	if len(rows) == 0 {
		return nil, errors.New("the answer is empty, but a configuration never is")
	}
	var found []Mention
	for _, row := range rows {
		for _, value := range []jsontext.Value{row.Value, row.Pending} {
			if value != nil {
				found = append(found, mentionsAt(typ, row.Key, value)...)
			}
		}
	}
	return found, nil
}

// configMentions parses one configuration.
func configMentions(typ op.GuestType, r api.Reply) ([]Mention, error) {
	var all map[string]jsontext.Value
	if err := r.Decode(&all); err != nil {
		return nil, err
	}
	if all["digest"] == nil {
		return nil, errors.New("the answer has no digest, but every configuration has one")
	}
	var found []Mention
	for key, value := range all {
		found = append(found, mentionsAt(typ, key, value)...)
	}
	return found, nil
}

// deviceForm finds the devices in a value.
var deviceForm = regexp.MustCompile(`/dev/[^\s,;="'\\]+`)

// pathForm finds the absolute paths in raw QEMU or LXC options.
var pathForm = regexp.MustCompile(`[\s="':](/[^\s,;="'\\]+)`)

// mentionsAt returns what one key of a configuration refers to.
func mentionsAt(typ op.GuestType, key string, value jsontext.Value) []Mention {
	if key == "description" || key == "env" {
		return nil
	}

	var found []Mention
	add := func(what string) {
		if m := (Mention{key, what}); what != "" && !slices.Contains(found, m) {
			found = append(found, m)
		}
	}

	text, err := api.Scalar(value)
	for _, ip := range staticIPs(key, text) {
		add(ipPrefix + ip)
	}
	switch {
	case err != nil: // a list, such as the raw LXC options
	case volumeKey[typ].MatchString(key):
		add(DriveVolume(text))
	case netKey.MatchString(key):
		if i, ok := parseInterface(typ, text); ok {
			add(interfaceMention(i))
		}
	case key == "hookscript":
		add(text)
	case key == "cicustom":
		for part := range strings.SplitSeq(text, ",") {
			_, volid, _ := strings.Cut(part, "=")
			add(volid)
		}
	}

	// Devices also appear outside drives: in a container's device options, and in raw QEMU and LXC options.
	for _, device := range deviceForm.FindAllString(string(value), -1) {
		add(device)
	}
	if key == "args" || key == "lxc" {
		for _, m := range pathForm.FindAllStringSubmatch(string(value), -1) {
			add(m[1])
		}
	}
	return found
}
