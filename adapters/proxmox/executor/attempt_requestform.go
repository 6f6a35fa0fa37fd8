package executor

import (
	"net/url"
	"path"
	"regexp"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/op"
)

// requestDescription returns the description of the attempt's request. If the class doesn't act on such a target, it is the
// zero value, which fits no request.
func (t Attempt) requestDescription() class.Request {
	return t.Class.On(t.Target).Requests[t.Target.Kind()]
}

// requestForm returns what an attempt's request must look like. It uses the class's description and not the driver
// that composes requests, so that each reveals mistakes in the other.
func requestForm(t Attempt) api.Form {
	r, known := t.requestDescription(), t.placeholders()
	f := api.Form{Method: r.Method, Must: make(api.Params), May: make(api.Params)}
	for name, value := range known {
		if name != "volume" { // already checked, and its slashes belong to the path
			value = url.PathEscape(value)
		}
		r.Path = strings.ReplaceAll(r.Path, "{"+name+"}", value)
	}
	f.Path = r.Path
	if strings.Contains(f.Path, "{") {
		return api.Form{} // a name without an observed value
	}
	for into, args := range map[*api.Params]map[string]string{&f.Must: r.Must, &f.May: r.May} {
		for name, value := range args {
			(*into)[name] = valueForm(value, known)
			if (*into)[name] == nil {
				return api.Form{}
			}
		}
	}
	return f
}

// placeholders returns the values of the names in a request's description.
func (t Attempt) placeholders() map[string]string {
	all := map[string]string{"node": t.Node}
	if t.Target.Guest != nil {
		all["vmid"] = api.FormatVMID(t.Guest.VMID)
	}
	if t.Target.Volume != "" {
		all["volume"], all["storage"] = t.Target.Volume, t.Target.Storage()
	}
	if p := t.Target.Pool; p != nil {
		all["pool"], all["volume_group"] = p.Name, p.VolumeGroup
	}
	if t.Target.Disk != "" {
		all["disk"] = t.Target.Disk
	}

	if t.requestDescription().Must["digest"] != "" {
		all["digest"] = t.Seen.Digest
	}
	if t.Seen.Archive != nil {
		all["archive"] = t.Seen.Archive.ID
	}
	if t.Seen.Snapshot != nil {
		all["snapshot"] = t.Seen.Snapshot.Name
	}
	return all
}

// valueForm returns the pattern of a parameter's value: the text itself, the known value of its placeholder, or any value that
// an order may have there. It returns nil if no pattern applies.
func valueForm(value string, known map[string]string) *regexp.Regexp {
	name, named := class.Placeholder(value)
	if !named {
		return api.Exactly(value)
	}
	if text, ok := known[name]; ok {
		return api.Exactly(text)
	}

	var p op.Params
	for _, f := range p.Fields() {
		if f.Name != name {
			continue
		}
		switch f.At.(type) {
		case **bool:
			return api.BooleanForm
		case **int:
			if name == "timeout" {
				return timeoutForm
			}
			return numberForm
		}
	}

	return map[string]*regexp.Regexp{
		"storage": inventory.StorageForm, "snapshot": snapshotForm, "set_aside": notesForm, "guest_name": guestNameForm,
	}[name]
}

var (
	notesForm     = regexp.MustCompile(`(?s).*`) // a guest's own notes, with or without writ's line
	timeoutForm   = regexp.MustCompile(`^[1-9][0-9]{0,5}$`)
	numberForm    = regexp.MustCompile(`^(?:0|[1-9][0-9]{0,9})$`)
	guestNameForm = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9.-]{0,254}$`)
	snapshotForm  = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_-]{1,39}$`)
)

// taskOf returns the type and id of the task that an attempt's request starts.
func taskOf(t Attempt) (typ, id string) {
	typ = t.requestDescription().Task
	switch target := t.Target; {
	case target.Guest != nil:
		return typ, api.FormatVMID(t.Guest.VMID)
	case target.Volume != "":
		// The id is the owner in the volume's name, if any (pve-storage API2/Storage/Content.pm#delete).
		if v := t.Seen.Volume; v != nil && v.OwnerForRights() != 0 {
			return typ, api.FormatVMID(v.OwnerForRights()) + "@" + target.Storage()
		}
		return typ, target.Storage()
	case target.Pool != nil && target.Pool.VolumeGroup != "":
		return typ, target.Pool.VolumeGroup + "-" + target.Pool.Name
	case target.Pool != nil:
		return typ, target.Pool.Name
	default:
		return typ, path.Base(target.Disk)
	}
}
