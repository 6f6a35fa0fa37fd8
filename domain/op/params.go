package op

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/class"
)

// Params are the parameters of an operation. The description of a class lists those that it accepts or requires. A
// missing parameter is not sent, so the host's default applies.
//
// Each field is a parameter, and its tags define the name, limits and help text for the command line and the HTTP API.
// Its type is *bool, *int or string, and paramForms validates strings.
type Params struct {
	Purge *bool `json:"purge,omitempty" doc:"guest-destroy: also remove the guest from backup jobs, replication jobs and HA."`
	Force *bool `json:"force,omitempty" doc:"guest-destroy of a container: stop it first; snapshot-delete: also delete a snapshot that is incomplete or that replication needs."`

	DestroyUnreferencedDisks *bool `json:"destroy_unreferenced_disks,omitempty" doc:"guest-destroy: also destroy disks that have the guest's number but are not in its configuration."`
	ForceStop                *bool `json:"force_stop,omitempty" doc:"guest-shutdown: force the guest to stop if it does not shut down in time."`
	OverruleShutdown         *bool `json:"overrule_shutdown,omitempty" doc:"guest-stop: abort a running shutdown."`

	Snapshot string `json:"snapshot,omitempty" maxLength:"40" doc:"snapshot-rollback, snapshot-delete, snapshot-create: the snapshot's name."`
	Archive  string `json:"archive,omitempty" maxLength:"255" doc:"restore-overwrite: the volume id of the backup."`
	Storage  string `json:"storage,omitempty" maxLength:"100" doc:"restore-overwrite: the storage for the volumes (default for a virtual machine: where each one was); backup-create, backup-offline: the storage for the backup."`
	Unique   *bool  `json:"unique,omitempty" doc:"restore-overwrite: give the guest a new identity and new MAC addresses."`
	Start    *bool  `json:"start,omitempty" doc:"restore-overwrite, snapshot-rollback: start the guest afterwards."`
	Timeout  *int   `json:"timeout,omitempty" minimum:"1" maximum:"86400" doc:"guest-shutdown, guest-reboot: seconds that the guest has to shut down."`

	AllowIdentityMismatch *bool `json:"allow_identity_mismatch,omitempty" doc:"restore-overwrite: restore the backup even if it belongs to another guest, which Proxmox VE refuses since 9.3."`
	SyncTimeOnResume      *bool `json:"sync_time_on_resume,omitempty" doc:"snapshot-rollback of a virtual machine, since Proxmox VE 9.3: set its clock after a rollback with memory. Without it, the guest's agent option decides."`

	BWLimit      *int   `json:"bwlimit,omitempty" minimum:"0" maximum:"1000000000" doc:"restore-overwrite: the bandwidth limit in KiB/s; 0 for none. The host's limits still apply."`
	GuestName    string `json:"guest_name,omitempty" maxLength:"255" doc:"restore-overwrite: the guest's name or hostname, instead of the backup's."`
	Memory       *int   `json:"memory,omitempty" minimum:"16" maximum:"100000000" doc:"restore-overwrite: the guest's memory in MiB, instead of the backup's."`
	Cores        *int   `json:"cores,omitempty" minimum:"1" maximum:"8192" doc:"restore-overwrite: the guest's cores, instead of the backup's."`
	Sockets      *int   `json:"sockets,omitempty" minimum:"1" maximum:"8192" doc:"restore-overwrite of a virtual machine: its sockets, instead of the backup's."`
	Unprivileged *bool  `json:"unprivileged,omitempty" doc:"restore-overwrite of a container: make it unprivileged, even if the backup's isn't."`

	CleanupDisks  *bool `json:"cleanup_disks,omitempty" doc:"storage-wipe of a pool: also wipe its disks."`
	CleanupConfig *bool `json:"cleanup_config,omitempty" doc:"storage-wipe of a pool: also remove the storages defined on it."`

	// Parameters of host-call, which only the gateway orders. See ParseCall.
	Call   string `json:"call,omitempty" maxLength:"512" doc:"host-call: the method and path of the call."`
	Form   string `json:"form,omitempty" maxLength:"8192" doc:"host-call: the call's parameters, URL-encoded and sorted by name."`
	Old    string `json:"old,omitempty" maxLength:"8192" doc:"host-call: the values that the host must still have, encoded like form."`
	Caller string `json:"caller,omitempty" maxLength:"260" doc:"host-call: the user or token of the host that sends the call."`

	// Parameters of classes that only the request desk orders.
	SetAside       string `json:"set_aside,omitempty" maxLength:"32" doc:"guest-set-aside, guest-keep, backup-protect: the guest's stay in the recycle bin."`
	Digest         string `json:"digest,omitempty" maxLength:"64" doc:"guest-set-aside, guest-keep: the digest of the configuration to change."`
	Day            string `json:"day,omitempty" maxLength:"10" doc:"guest-set-aside: the day on which the guest may be destroyed."`
	LeaveProtected *bool  `json:"leave_protected,omitempty" doc:"guest-keep: leave the guest's protection as it is, because people have changed it."`
	Autostart      *bool  `json:"autostart,omitempty" doc:"guest-keep: turn autostart on, or leave it off, whatever the guest's notes say."`
}

// paramForms validates string parameters. Every string parameter needs an entry, because it becomes part of a request.
var paramForms = map[string]func(string) error{
	"snapshot": CheckSnapshotName,
	"archive":  CheckVolumeID,
	"storage":  CheckStorageName,

	"guest_name": checkGuestName,

	"call":   checkedByCall,
	"form":   checkedByCall,
	"old":    checkedByCall,
	"caller": checkCaller,

	"set_aside": checkSetAside,
	"digest":    checkDigest,
	"day":       checkDay,
}

// dnsName matches the names of guests (pve-common JSONSchema.pm#pve_verify_dns_name).
var dnsName = regexp.MustCompile(`^(?:[A-Za-z0-9](?:[A-Za-z0-9-]*[A-Za-z0-9])?\.)*[A-Za-z0-9](?:[A-Za-z0-9-]*[A-Za-z0-9])?$`)

func checkGuestName(s string) error {
	if len(s) > 255 || !dnsName.MatchString(s) {
		return fmt.Errorf("%q is not a DNS name such as web-1", clip(s))
	}
	return nil
}

func checkSetAside(s string) error {
	if _, err := ParseNonce(s); err != nil || len(s) != MinNonceDigits {
		return fmt.Errorf("%q is not %d hex digits", clip(s), MinNonceDigits)
	}
	return nil
}

func checkDay(s string) error {
	if _, err := time.Parse(time.DateOnly, s); err != nil {
		return fmt.Errorf("%q is not a day such as 2027-01-06", clip(s))
	}
	return nil
}

func checkDigest(s string) error {
	if len(s) < 40 || len(s) > 64 || strings.Trim(s, "0123456789abcdef") != "" {
		return fmt.Errorf("%q is not the digest of a configuration", clip(s))
	}
	return nil
}

// maxTimeout limits Timeout, because a task locks its target.
const maxTimeout = 24 * 60 * 60

// A ParamField is a field of Params.
type ParamField struct {
	Name string // in JSON
	Doc  string // help text
	At   any    // a pointer to the field: a **bool, a **int or a *string

	least, most int // of a number
}

// Fields returns all parameters, set or not.
func (p *Params) Fields() []ParamField {
	all := make([]ParamField, len(paramTags))
	for i := range all {
		all[i] = p.field(i)
	}
	return all
}

func (p *Params) field(i int) ParamField {
	f := paramTags[i]
	f.At = reflect.ValueOf(p).Elem().Field(i).Addr().Interface()
	return f
}

// paramTags caches the tags of Params, because every operation iterates over its parameters a dozen times.
var paramTags = func() []ParamField {
	var all []ParamField
	for f := range reflect.TypeFor[Params]().Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		least, _ := strconv.Atoi(f.Tag.Get("minimum")) // only numbers have limits
		most, _ := strconv.Atoi(f.Tag.Get("maximum"))
		all = append(all, ParamField{Name: name, Doc: f.Tag.Get("doc"), least: least, most: most})
	}
	return all
}()

// Equal compares values. A missing parameter only equals a missing one.
func (p Params) Equal(o Params) bool { return p.Differs(o) == "" }

// Differs returns the name of the first parameter that differs, empty if none does.
func (p Params) Differs(o Params) string {
	if p == o {
		return ""
	}

	for i := range paramTags {
		if f := p.field(i); !reflect.DeepEqual(f.At, o.field(i).At) {
			return f.Name
		}
	}
	return ""
}

// Clone returns a deep copy.
func (p Params) Clone() Params {
	values := reflect.ValueOf(&p).Elem()
	for i := range paramTags {
		if value := values.Field(i); value.Kind() == reflect.Pointer && !value.IsNil() {
			clone := reflect.New(value.Type().Elem())
			clone.Elem().Set(value.Elem())
			value.Set(clone)
		}
	}
	return p
}

// check validates the parameters for a class and target.
func (p Params) check(c Class, t Target) error {
	d := c.On(t)
	values := reflect.ValueOf(&p).Elem()
	kind := t.Kind()
	for i, f := range paramTags {
		given := !values.Field(i).IsZero()
		param, taken := d.Param(f.Name, kind)
		switch {
		case given && !taken:
			return notTaken(f.Name, c)
		case taken && param.Required && !given:
			return FieldErrorf("params."+f.Name, "missing, class %s requires it on this target", c)
		}
	}

	if p.Timeout != nil && (*p.Timeout < 1 || *p.Timeout > maxTimeout) {
		return FieldErrorf("params.timeout", "got %d seconds, want 1 to %d", *p.Timeout, maxTimeout)
	}
	if p.Unprivileged != nil && !*p.Unprivileged { // the attempt's token would need Sys.Modify on the whole cluster
		return FieldErrorf("params.unprivileged", "writ doesn't make a container privileged: leave it out, or restore to a free VMID")
	}

	for i, f := range paramTags {
		value := values.Field(i)
		if n, isNumber := value.Addr().Interface().(**int); isNumber && *n != nil && (**n < f.least || **n > f.most) {
			return FieldErrorf("params."+f.Name, "got %d, want %d to %d", **n, f.least, f.most)
		}

		if value.Kind() != reflect.String || value.IsZero() {
			continue
		}
		form := paramForms[f.Name]
		if form == nil {
			return FieldErrorf("params."+f.Name, "can't be validated, as paramForms lacks it")
		}
		if err := form(value.String()); err != nil {
			return FieldErrorf("params."+f.Name, "%w", err)
		}
	}
	return nil
}

// RestoreOptions describes the bandwidth limit of a restore, and the settings that replace the backup's.
func (p Params) RestoreOptions() []string {
	var all []string
	if p.GuestName != "" {
		all = append(all, "name: "+p.GuestName)
	}
	for _, n := range []struct {
		format string
		value  *int
	}{{"memory: %d MiB", p.Memory}, {"cores: %d", p.Cores}, {"sockets: %d", p.Sockets}} {
		if n.value != nil {
			all = append(all, fmt.Sprintf(n.format, *n.value))
		}
	}
	if p.Unprivileged != nil {
		all = append(all, "unprivileged")
	}

	switch {
	case p.BWLimit == nil:
	case *p.BWLimit == 0:
		all = append(all, "no bandwidth limit of its own, but the host's limits still apply")
	default:
		all = append(all, fmt.Sprintf("bandwidth limit: %d KiB/s, but the host's limits still apply", *p.BWLimit))
	}
	return all
}

// Orderable reports whether callers can set the parameter, because a class has it that they can order.
func (f ParamField) Orderable() bool {
	return slices.ContainsFunc(class.All(), func(d *class.Description) bool {
		return d.OrderedBy == "" && slices.ContainsFunc(d.Params, func(p class.Param) bool { return p.Name == f.Name })
	})
}

// notTaken returns the error for an unsupported parameter. It names the target that supports it if there is only one, in the
// same class or else in all.
func notTaken(name string, c Class) error {
	var only, inClass []string
	for _, d := range class.All() {
		for on := range d.Requests {
			if _, taken := d.Param(name, on); taken {
				only = append(only, fmt.Sprintf("%s of a %s", d.Name, on))
				if d.Name == string(c) {
					inClass = append(inClass, only[len(only)-1])
				}
			}
		}
	}
	if len(inClass) > 0 {
		only = inClass
	}

	if len(only) == 1 {
		return FieldErrorf("params."+name, "only %s has this parameter", only[0])
	}
	return FieldErrorf("params."+name, "class %s has no such parameter on this target", c)
}
