package call

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/op"
)

// asOp returns the rule for calls that become ops of a class. The rule parses a call with the template of the class's own
// request.
func asOp(c op.Class) rule {
	return func(m matched) Verdict {
		in, err := m.intent(c)
		if field, cause := op.FieldOf(err); field != "" {
			return refuse("%s: %s", strings.TrimPrefix(field, "params."), cause) // the caller knows it by the host's name
		} else if err != nil {
			return refuse("%s", err)
		}
		return Verdict{Kind: Orders, Intent: in}
	}
}

// ignored are the parameters that the host's calls have and their ops don't, by the task of the op. Each is left out if it has
// this value, which is its default. Calls with parameters that the host doesn't know are refused, as they are there.
var ignored = map[string]map[string]string{
	"qmdestroy":  {"skiplock": "0"},
	"qmreset":    {"skiplock": "0"},
	"qmshutdown": {"skiplock": "0", "keepActive": "0"},
	"qmstop":     {"skiplock": "0", "keepActive": "0", "timeout": anyNumber}, // how long the host waits for the process to end
	"vzstop":     {"skiplock": "0"},
	"qmrestore":  {"live-restore": "0", "ha-managed": "0"},
	"vzrestore":  {"ignore-unpack-errors": "0", "ha-managed": "0"},
}

const anyNumber = "any number"

func isIgnored(r class.Request, name, value string) bool {
	want, listed := ignored[r.Task][name]
	n, err := plainNumber(value)
	return listed && (value == want || (want == anyNumber && err == nil && n >= 0))
}

// unsupported returns the refusal of a parameter that a class lacks.
func unsupported(c op.Class, name string) error {
	switch {
	case c == op.RestoreOverwrite && driveName.MatchString(name):
		return fmt.Errorf("%s: writ can't tell which data an override of a disk replaces: leave it out, or restore to a free VMID", name)
	case c == op.RestoreOverwrite && name == "ignore-unpack-errors": // without it, the restore would fail after the container is gone
		return fmt.Errorf("%s: writ doesn't support this parameter here: restore to a free VMID, without force", name)
	case c == op.RestoreOverwrite:
		return fmt.Errorf("%s: writ doesn't support this parameter here: leave it out, or restore to a free VMID", clip(name))
	}
	return fmt.Errorf("%s: writ doesn't support this parameter here: leave it out", clip(name))
}

// omittedIfOff are parameters that ops only have if they are on. Absence means off in old records too, and older hosts lack them.
var omittedIfOff = map[string]bool{"start": true, "allow-identity-mismatch": true}

func (m matched) intent(c op.Class) (op.Intent, error) {
	on, r, values := m.template(c)
	if on == 0 {
		return op.Intent{}, fmt.Errorf("this call orders no %s", c)
	}

	for _, name := range slices.Sorted(maps.Keys(m.Params)) {
		if _, inPath := m.named[name]; inPath {
			continue
		}
		template, known := r.Must[name]
		if !known {
			template, known = r.May[name]
		}

		value := m.Params.Get(name)
		switch field, isField := class.Placeholder(template); {
		case len(m.Params[name]) != 1:
			return op.Intent{}, fmt.Errorf("%s: give it once", clip(name))
		case isIgnored(r, name, value):
		case !known:
			return op.Intent{}, unsupported(c, name)
		case value == "0" && (omittedIfOff[name] || (name == "force" && c == op.SnapshotDelete)):
		case isField:
			values[field] = value
		case value != template:
			return op.Intent{}, fmt.Errorf("%s: it has to be %s", clip(name), template)
		}
	}

	in, err := intentOf(c, on, values)
	if err != nil {
		return op.Intent{}, err
	}
	return in, in.Check()
}

// template returns the request of the class that matches the call, and the values in the call's path.
func (m matched) template(c op.Class) (class.Kind, class.Request, map[string]string) {
	for _, d := range class.All() {
		if d.Name != string(c) {
			continue
		}
		for on, r := range d.Requests {
			if values, ok := fit(r.Path, m.Path); ok && r.Method == m.Method {
				return on, r, values
			}
		}
	}
	return 0, class.Request{}, nil
}

// fit parses a path with a template such as /nodes/{node}/qemu.
func fit(template, path string) (map[string]string, bool) {
	names := strings.Split(template, "/")
	parts := strings.Split(path, "/")
	values := map[string]string{}
	for i, name := range names {
		if i >= len(parts) {
			return nil, false
		}
		field, isField := strings.CutPrefix(name, "{")
		field = strings.TrimSuffix(field, "}")
		switch {
		case isField && takesRest[field]:
			values[field] = strings.Join(parts[i:], "/")
			return values, true
		case isField:
			values[field] = parts[i]
		case name != parts[i]:
			return nil, false
		}
	}
	return values, len(names) == len(parts)
}

// intentOf returns the intent with these values. It refuses values in unusual forms, even if the host accepts them.
func intentOf(c op.Class, on class.Kind, values map[string]string) (op.Intent, error) {
	in := op.Intent{Class: c, Target: op.Target{Node: values["node"]}}
	if in.Target.Node == "localhost" {
		return op.Intent{}, errors.New(notLocalhost)
	}

	switch {
	case on.IsGuest():
		id, err := vmid(values["vmid"])
		if err != nil {
			return op.Intent{}, err
		}
		in.Target.Guest = &op.Guest{Type: guestType(on), VMID: id}
	case on.IsPool():
		in.Target.Pool = &op.Pool{Kind: op.PoolKindOf(on), Name: values["pool"], VolumeGroup: values["volume_group"]}
	case on == class.Volume:
		if id := volumeID(values["storage"], values["volume"]); !strings.HasPrefix(id, values["storage"]+":") {
			return op.Intent{}, fmt.Errorf("volume: it is not on storage %s", clip(values["storage"]))
		}
		in.Target.Volume = volumeID(values["storage"], values["volume"])
		delete(values, "storage") // the target's, not the parameter of this name
	case on == class.Disk:
		in.Target.Disk = values["disk"]
	}

	for _, f := range in.Params.Fields() {
		value, given := values[f.Name]
		if !given {
			continue
		}
		switch at := f.At.(type) {
		case *string:
			*at = value
		case **bool:
			if value != "0" && value != "1" {
				return op.Intent{}, fmt.Errorf("%s: %q is neither 0 nor 1", f.Name, clip(value))
			}
			*at = new(value == "1")
		case **int:
			n, err := plainNumber(value)
			if err != nil {
				return op.Intent{}, fmt.Errorf("%s: %w", f.Name, err)
			}
			*at = &n
		}
	}
	return in, nil
}

func guestType(on class.Kind) op.GuestType {
	if on == class.Container {
		return op.LXC
	}
	return op.QEMU
}

// volumeID returns the full id of a volume. In a path, the storage is optional.
func volumeID(storage, volume string) string {
	if strings.Contains(volume, ":") {
		return volume
	}
	return storage + ":" + volume
}

func vmid(s string) (int, error) {
	n, err := plainNumber(s)
	if err != nil || n < op.MinVMID || n > op.MaxVMID {
		return 0, fmt.Errorf("vmid: %q is not a VMID", clip(s))
	}
	return n, nil
}

// plainNumber only accepts decimal digits without leading zeros.
func plainNumber(s string) (int, error) {
	n, err := strconv.Atoi(s)
	if err != nil || strconv.Itoa(n) != s {
		return 0, fmt.Errorf("%q is not a whole number in plain digits", clip(s))
	}
	return n, nil
}
