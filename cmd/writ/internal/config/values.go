package config

import (
	"encoding"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/text"
)

// The readers of YAML and of variables find these parsers by type assertions.
var (
	_ encoding.TextUnmarshaler = (*Duration)(nil)
	_ encoding.TextUnmarshaler = (*DurationOrNone)(nil)
	_ encoding.TextUnmarshaler = (*ByteSize)(nil)
	_ encoding.TextUnmarshaler = (*GuestRef)(nil)
)

// A Duration is written as 90s, 2m or 1d.
type Duration time.Duration

// UnmarshalText implements encoding.TextUnmarshaler.
func (d *Duration) UnmarshalText(value []byte) error {
	v, err := text.ParseDuration(string(value))
	if err != nil || v <= 0 {
		return fmt.Errorf("%q is not a duration such as %s", value, text.DurationExamples(string(value), "90s, 2m or 1d"))
	}
	*d = Duration(v)
	return nil
}

// A DurationOrNone is written as 90s or 2m, or as 0.
type DurationOrNone time.Duration

// UnmarshalText implements encoding.TextUnmarshaler.
func (d *DurationOrNone) UnmarshalText(value []byte) error {
	v, err := text.ParseDuration(string(value))
	if err != nil || v < 0 {
		return fmt.Errorf("%q is neither 0 nor a duration such as %s", value, text.DurationExamples(string(value), "90s, 2m or 1d"))
	}
	*d = DurationOrNone(v)
	return nil
}

// A ByteSize is written as 64MiB, with KiB, MiB or GiB.
type ByteSize uint64

var byteUnits = []struct {
	name string
	size ByteSize
}{{"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10}}

// UnmarshalText implements encoding.TextUnmarshaler.
func (b *ByteSize) UnmarshalText(text []byte) error {
	for _, u := range byteUnits {
		number, ok := strings.CutSuffix(string(text), u.name)
		if !ok {
			continue
		}
		n, err := strconv.ParseUint(strings.TrimSpace(number), 10, 32)
		if err == nil {
			*b = ByteSize(n) * u.size
			return nil
		}
	}
	return fmt.Errorf("%q is not a size such as 64MiB or 1GiB", text)
}

// String formats the size in the largest fitting unit, rounded down to a tenth.
func (b ByteSize) String() string {
	for _, u := range byteUnits {
		if b < u.size {
			continue
		}
		if tenth := b % u.size * 10 / u.size; tenth > 0 {
			return fmt.Sprintf("%d.%d %s", b/u.size, tenth, u.name)
		}
		return fmt.Sprintf("%d %s", b/u.size, u.name)
	}
	return fmt.Sprintf("%d bytes", uint64(b))
}

// A GuestRef is written as qemu/100 or lxc/101.
type GuestRef op.Guest

// UnmarshalText implements encoding.TextUnmarshaler.
func (g *GuestRef) UnmarshalText(text []byte) error {
	kind, number, ok := strings.Cut(string(text), "/")
	id, err := strconv.Atoi(number)
	knownKind := kind == string(op.QEMU) || kind == string(op.LXC)
	validID := err == nil && id >= op.MinVMID && id <= op.MaxVMID
	if !ok || !knownKind || !validID {
		return fmt.Errorf("%q is not a guest such as qemu/100 or lxc/101", text)
	}
	*g = GuestRef{Type: op.GuestType(kind), VMID: id}
	return nil
}

// A Secret is always printed as [redacted].
type Secret string

// Format implements fmt.Formatter, for every verb.
func (Secret) Format(f fmt.State, _ rune) { _, _ = f.Write([]byte("[redacted]")) }

// MarshalText keeps the secret out of encodings.
func (Secret) MarshalText() ([]byte, error) { return []byte("[redacted]"), nil }
