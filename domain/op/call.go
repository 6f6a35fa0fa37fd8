package op

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/domain/class"
)

// A Call is the parsed call of a host-call.
type Call struct {
	class.Call

	// At is the path with its values, and Named has those by name.
	At    string
	Named map[string]string
	// Form are the call's parameters, and Old the values that the host had when people were asked.
	Form, Old url.Values
}

// Names of old values that aren't settings of the call's own object.
const (
	OldContainers = "running-containers" // the VMIDs that a bulk migration restarts
	OldRetention  = "storage-prune-backups"
	OldAtRisk     = "backups-at-risk" // those that a backup may prune
	OldMeanwhile  = "meanwhile"       // what is amiss until the call has run, for people
	OldAlsoAtRisk = "also-at-risk"    // what the call can lose besides its topic's losses, for people
)

// MaxCallForm limits the encoded parameters of a host-call, and its old values.
const MaxCallForm = 8192

// ParseCall returns the call of a host-call, or why it isn't one that people can approve.
func (p Params) ParseCall() (Call, error) {
	method, path, _ := strings.Cut(p.Call, " ")
	c := Call{At: path}
	for _, listed := range class.Calls() {
		named, ok := fitPath(listed.Path, path)
		if !ok || listed.Method != method {
			continue
		}
		if c.Topic == "" || hasRequiredValues(listed, p.Form) {
			c.Call = listed
			c.Named = named
		}
	}
	if c.Topic == "" {
		return Call{}, FieldErrorf("params.call", "%q is not a call that people can approve", clip(p.Call))
	}

	var err error
	c.Form, err = parseForm(p.Form)
	if err != nil {
		return Call{}, FieldErrorf("params.form", "%w", err)
	}
	c.Old, err = parseForm(p.Old)
	if err != nil {
		return Call{}, FieldErrorf("params.old", "%w", err)
	}

	if err := c.checkForm(); err != nil {
		return Call{}, FieldErrorf("params.form", "%w", err)
	}

	if w := c.wording(); w != nil {
		c.Title, c.Headline, c.Losses = w.Title, w.Headline, w.Losses
	}
	return c, nil
}

// hasRequiredValues reports whether an encoded form has the values that tell a call from others with the same path.
func hasRequiredValues(c class.Call, form string) bool {
	pairs := strings.Split(form, "&")
	for name, only := range c.Must {
		if only != "" && !slices.Contains(pairs, name+"="+only) {
			return false
		}
	}
	return strings.Contains(form, c.FormHas)
}

var (
	jobForm      = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_:.-]{0,127}$`)
	cephPoolForm = regexp.MustCompile(`^\.?[A-Za-z0-9_][A-Za-z0-9_.-]{0,127}$`)
)

// fitPath returns the values in a path. None of them needs escaping, so the host reads the path as signers do.
func fitPath(template, path string) (map[string]string, bool) {
	names := strings.Split(template, "/")
	parts := strings.SplitN(path, "/", len(names))
	named := make(map[string]string)
	if len(parts) != len(names) {
		return nil, false
	}

	for i, name := range names {
		part := parts[i]
		valid := false
		switch name {
		case "{node}":
			valid = CheckNodeName(part) == nil && part != "localhost"
		case "{vmid}":
			valid = vmidOf(part) != 0
		case "{storage}":
			valid = CheckStorageName(part) == nil
		case "{volume}":
			valid = CheckVolumeID(part) == nil && strings.HasPrefix(part, named["storage"]+":")
		case "{id}":
			valid = jobForm.MatchString(part)
		case "{name}":
			valid = cephPoolForm.MatchString(part)
		default:
			if part == name {
				continue
			}
		}

		if !valid {
			return nil, false
		}
		named[strings.Trim(name, "{}")] = part
	}
	return named, true
}

// vmidOf returns a VMID in plain digits, or 0.
func vmidOf(s string) int {
	n, err := strconv.Atoi(s)
	if err != nil || strconv.Itoa(n) != s {
		return 0
	}
	if n < MinVMID || n > MaxVMID {
		return 0
	}
	return n
}

var formName = regexp.MustCompile(`^[a-z][a-z0-9_-]{0,63}$`)

// parseForm accepts only one encoding of each form, so that equal calls have equal texts.
func parseForm(text string) (url.Values, error) {
	form, err := url.ParseQuery(text)
	switch {
	case len(text) > MaxCallForm:
		return nil, fmt.Errorf("%d bytes, at most %d are allowed", len(text), MaxCallForm)
	case err != nil || form.Encode() != text:
		return nil, errors.New("not URL-encoded and sorted by name")
	}

	for _, name := range slices.Sorted(maps.Keys(form)) {
		if !formName.MatchString(name) {
			return nil, fmt.Errorf("%q is not the name of a parameter", clip(name))
		}
	}
	return form, nil
}

func (c Call) checkForm() error {
	for _, name := range slices.Sorted(maps.Keys(c.Must)) {
		if !c.Form.Has(name) {
			return fmt.Errorf("%s: missing", name)
		}
	}

	for _, name := range slices.Sorted(maps.Keys(c.Form)) {
		_, must := c.Must[name]
		_, may := c.May[name]
		_, inPath := c.Named[name]
		neverAllowed := inPath || name == "digest" || name == "skiplock"
		allowed := must || may || c.Open

		switch only, values := c.Must[name]+c.May[name], c.Form[name]; {
		case neverAllowed || !allowed:
			return fmt.Errorf("%s: people can't approve it together with this change: send it in a call of its own", name)
		case !c.Open && len(values) != 1:
			return fmt.Errorf("%s: give it once", name)
		case only != "" && values[0] != only:
			return fmt.Errorf("%s: people can only approve %s=%s: send other changes in a call of their own", name, name, only)
		case name == "target-vmid" && vmidOf(values[0]) == 0:
			return fmt.Errorf("%s: %q is not a VMID", name, clip(values[0]))
		}
	}
	return nil
}

// Target returns what the call names. Its node is empty if the call is about the whole cluster.
func (c Call) Target() Target {
	t := Target{Node: c.Named["node"], Volume: c.Named["volume"]}
	if vmid := vmidOf(c.Named["vmid"]); vmid != 0 {
		t.Guest = &Guest{Type: GuestType(strings.Split(c.At, "/")[3]), VMID: vmid}
	}
	return t
}

// OtherGuests returns the guests besides the target that receive a disk, are restarted, or lose copies or backups.
func (c Call) OtherGuests() []int {
	if c.IsBackup() {
		return vmidsIn(c.Form["vmid"])
	}
	if c.Topic == class.ReplicationRemoval {
		guest, _, _ := strings.Cut(c.Named["id"], "-")
		return vmidsIn([]string{guest})
	}
	return vmidsIn(slices.Concat(c.Form["target-vmid"], c.Old[OldContainers]))
}

var digits = regexp.MustCompile(`[0-9]+`)

func vmidsIn(lists []string) (vmids []int) {
	for _, text := range digits.FindAllString(strings.Join(lists, ","), -1) {
		if vmid, err := strconv.Atoi(text); err == nil {
			vmids = append(vmids, vmid)
		}
	}
	return vmids
}

// StopsNode reports whether the call reboots its node or shuts it down.
func (c Call) StopsNode() bool { return c.Topic == class.NodeReboot || c.Topic == class.NodeShutdown }

// IsBackup reports whether the call makes a backup of one guest, and prunes its older ones.
func (c Call) IsBackup() bool { return c.Path == class.BackupPath }

// IsJob reports whether the call adds or changes a backup job.
func (c Call) IsJob() bool { return strings.HasPrefix(c.Path, "/cluster/backup") }

// JoinedPool returns the pool to which the call adds guests; empty for other calls.
func (c Call) JoinedPool() string {
	if !strings.HasPrefix(c.Path, "/pools") {
		return ""
	}
	return cmp.Or(c.Named["id"], c.Form.Get("poolid"))
}

// Storage returns the storage that the call removes, or whose backups it lets the host prune. It is empty for other topics, for
// a pool, whose jobs the call doesn't name, and for a backup, which only affects its own guest.
func (c Call) Storage() string {
	switch {
	case c.JoinedPool() != "", c.IsBackup():
		return ""
	case c.IsJob():
		return cmp.Or(c.Setting("storage"), "local") // the host's default
	case c.Topic == class.Retention, c.Topic == class.StorageRemoval:
		return cmp.Or(c.Named["storage"], c.Form.Get("storage"))
	}
	return ""
}

var listedName = regexp.MustCompile(`[A-Za-z0-9_-]+`)

// Deleted returns the settings that the call removes.
func (c Call) Deleted() []string {
	return listedName.FindAllString(strings.Join(c.Form["delete"], ","), -1)
}

// Setting returns the value that a setting has after the call.
func (c Call) Setting(name string) string {
	if c.Form.Has(name) || slices.Contains(c.Deleted(), name) {
		return strings.Join(c.Form[name], ",")
	}
	return c.Old.Get(name)
}

// MayCover reports whether a backup job may include a guest after the call. The members of pools aren't known here.
func (c Call) MayCover(vmid int) bool {
	// The host drops the other ways to select guests if a call names one. Even an empty exclude selects all other guests.
	keepsExclude := c.Old.Has("exclude") && !slices.Contains(c.Deleted(), "exclude")
	excludes := c.Form.Has("exclude") || keepsExclude
	setsAll := cmp.Or(c.Form.Get("all"), "0") != "0"
	selectsOtherwise := c.Form.Has("exclude") || c.Form.Get("pool") != "" || setsAll
	selectsAll := cmp.Or(c.Setting("all"), "0") != "0"

	switch {
	case c.Form.Has("vmid") && !selectsOtherwise:
		return slices.Contains(vmidsIn(c.Form["vmid"]), vmid)
	case c.Setting("pool") != "" || c.Form.Has("vmid"):
		return true
	case selectsAll || excludes:
		return !slices.Contains(vmidsIn([]string{c.Setting("exclude")}), vmid)
	}
	return slices.Contains(vmidsIn([]string{c.Setting("vmid")}), vmid)
}

// checkCall validates a host-call, whose target must be the one that its call names.
func (i Intent) checkCall() error {
	c, err := i.Params.ParseCall()
	if err != nil {
		return err
	}

	want := c.Target()
	want.Node = cmp.Or(want.Node, i.Target.Node)
	if !want.Equal(i.Target) {
		return FieldErrorf("target.node", "the call is about %s, not %s", want, i.Target)
	}
	return nil
}

var callerForm = regexp.MustCompile(`^[!-~]{1,128}@[A-Za-z][A-Za-z0-9._-]{1,63}(![A-Za-z][A-Za-z0-9._-]{1,63})?$`)

func checkCaller(s string) error {
	if !callerForm.MatchString(s) {
		return fmt.Errorf("%q is not a user or token of the host in ASCII, such as alice@pve", clip(s))
	}
	return nil
}

// checkedByCall is for the parameters that ParseCall validates together.
func checkedByCall(string) error { return nil }
