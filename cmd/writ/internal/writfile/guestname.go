package writfile

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/text"
)

// A NamedGuest is a guest in a list.
type NamedGuest struct {
	op.Guest

	Name string
}

// NewNamedGuest returns a guest as the HTTP API describes it.
func NewNamedGuest(kind string, vmid int, name string) NamedGuest {
	return NamedGuest{op.Guest{Type: op.GuestType(kind), VMID: vmid}, name}
}

// ErrNoSuchGuest means that no guest in a list has a name or VMID.
var ErrNoSuchGuest = errors.New("there is no guest")

// FindGuest returns the one guest that has a name or VMID. It never guesses: names aren't unique in Proxmox VE, and one
// guest may be called like the number of another.
func FindGuest(all []NamedGuest, given string) (op.Guest, error) {
	var found op.Guest
	var flags, names []string
	for _, g := range all {
		if digitsOf(g.Name) == digitsOf(given) { // other digits mean another guest, and the command may destroy it
			names = append(names, g.Name)
		}

		sameName := given != "" && strings.EqualFold(g.Name, given)
		if sameName || strconv.Itoa(g.VMID) == given {
			found = g.Guest
			flags = append(flags, fmt.Sprintf("--%s %d", g.Type, g.VMID))
		}
	}
	switch len(flags) {
	case 1:
		return found, nil
	case 0:
		if strings.ContainsAny(strings.TrimSpace(given), "\r\n") {
			return op.Guest{}, fmt.Errorf("%w %q: that has several lines, so give each guest as its own argument", ErrNoSuchGuest, given)
		}
		if near := text.Nearest(given, names); near != "" {
			return op.Guest{}, fmt.Errorf("%w %q; did you mean %s?", ErrNoSuchGuest, given, near)
		}
		return op.Guest{}, fmt.Errorf("%w %q", ErrNoSuchGuest, given)
	}
	return op.Guest{}, console.Usagef("%q can mean %d guests: name one with %s", given, len(flags), strings.Join(flags, " or "))
}

func digitsOf(name string) string {
	return strings.Join(strings.FieldsFunc(name, func(r rune) bool { return r < '0' || r > '9' }), " ")
}

// maxNameless bounds the reads for guests that a list shows without a name.
const maxNameless = 20

// FindGuestOnHost is like FindGuest, but searches the host's list, whose names lag by some seconds: a new guest has none, or that
// of the last guest with its VMID. nameOf reads a guest's current name.
func FindGuestOnHost(all []NamedGuest, given string, nameOf func(vmid int) (string, error)) (op.Guest, error) {
	for i, g := range all {
		if given != "" && strings.EqualFold(g.Name, given) {
			var err error
			if all[i].Name, err = nameOf(g.VMID); err != nil {
				return op.Guest{}, fmt.Errorf("check the name of %s %d: %w", g.Type, g.VMID, err)
			}
		}
	}
	_, missing := FindGuest(all, given)
	reads := 0
	for i, g := range all {
		if g.Name != "" || reads == maxNameless {
			continue
		}
		reads++
		// Even after a match, a new guest can have the name, too. But an offline node makes each read slow.
		var err error
		if all[i].Name, err = nameOf(g.VMID); err != nil && !errors.Is(missing, ErrNoSuchGuest) {
			break
		}
	}
	return FindGuest(all, given)
}

// GuestArgs accepts up to most guests, by name or VMID, in place of the flags for a target.
func GuestArgs(most int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		flags := console.Given(cmd, "qemu", "lxc", "volume", "pool", "disk", "standing", "unfreeze")
		switch {
		case len(args) > 0 && len(flags) > 0:
			return console.Usagef("%s takes either a guest, such as %q, or %s; put texts with spaces in quotes",
				cmd.CommandPath(), args[0], flags[0])
		case len(args) > most:
			return console.Usagef("%s takes at most %s, got %d; put texts with spaces in quotes",
				cmd.CommandPath(), console.Count(most, "guest", "guests"), len(args))
		}
		return nil
	}
}

// SetGuests makes guests the targets, as if their flags were given.
func (f *Flags) SetGuests(guests ...op.Guest) {
	f.named = guests
	f.QEMU = 0
	f.LXC = 0
	if g := guests[0]; g.Type == op.LXC {
		f.LXC = g.VMID
	} else {
		f.QEMU = g.VMID
	}
}
