package doctor

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/everyday"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/thisnode"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/text"
)

// keysSoon is how long before its expiry a key causes a warning.
const keysSoon = 30 * 24 * time.Hour

// checkPolicy checks the policy file and determines what it allows. It returns the findings, which
// are shown later.
func (dr *doctor) checkPolicy() []Finding {
	d := &Diagnosis{}
	path := dr.conf.Policy.Path
	dr.progress("read the policy")
	file, err := config.ReadPolicy(path)
	var policy *gate.Policy
	if err == nil {
		policy, err = file.Compile(1)
	}
	if err != nil {
		remedy := "correct it; a service that runs keeps the policy it has"
		var missing *files.YAMLError
		if !errors.As(err, &missing) {
			remedy = "writ policy check " + path
		}
		d.add(Fail, "policy", remedy, "%v", err)
		return d.Checks
	}
	doc := file.Document
	dr.classes, dr.lifetime = ReachOf(doc), longestLifetime(doc)
	if len(dr.classes) == 0 {
		d.add(Warn, "policy", "fill in people and roles, see the comments in it", "%s allows nothing", path)
	} else {
		d.ok("policy", "%s allows %s", path, classList(slices.Collect(maps.Keys(dr.classes))))
	}
	now := dr.now()
	for _, name := range slices.Sorted(maps.Keys(doc.People)) {
		for _, k := range doc.People[name].Keys {
			end, err := time.Parse(time.RFC3339, config.KeyEnd(k))
			if config.WhyKeyDoesNotCount(now, k) == "" && err == nil && end.Sub(now) < keysSoon {
				key, _ := config.ParseKey(k)
				d.add(Warn, "keys", "enrol a new key of "+name+" before that",
					"key %s of %s counts only until %s", key.Fingerprint, name, config.KeyEnd(k))
			}
		}
	}
	dr.warnOfClusterKeys(d, doc.People)
	for _, shortage := range policy.Shortages(now) {
		d.add(Fail, "keys", "enrol keys, or change the role", "%s", shortage)
	}
	if len(d.Checks) == 1 && len(doc.Roles) > 0 {
		d.ok("keys", "every role can be met, and no key ends within %d days", keysSoon/(24*time.Hour))
	}
	for _, warning := range policy.Warnings() {
		d.add(Warn, "policy", "change "+path+", and reload the service", "%s", warning)
	}
	for _, undercut := range doc.Undercuts() {
		d.add(Warn, "policy", "take that out of the weaker role in "+path+", and reload the service", "%s", undercut)
	}
	dr.warnOfMissingTopics(d, doc)
	return d.Checks
}

// GrantWipe adds the rights to wipe pools to what ReachOf has returned. It reports whether the policy allows wiping.
func GrantWipe(classes map[op.Class]access.Reach) bool {
	r, allowed := classes[op.StorageWipe]
	if allowed {
		r.Withheld = false
		classes[op.StorageWipe] = r
	}
	return allowed
}

// ReachOf returns the targets that a policy allows for each class. It withholds the rights to wipe pools.
func ReachOf(doc gate.PolicyDocument) map[op.Class]access.Reach {
	all := make(map[op.Class]access.Reach)
	add := func(classes []op.Class, on gate.On) {
		for _, c := range classes {
			r := all[c]
			// A storage also allows the guests on it.
			r.Guests = r.Guests || len(on.VMIDs) > 0 || len(on.Storages) > 0
			r.Pools, r.Storages = union(r.Pools, on.Pools), union(r.Storages, on.Storages)
			r.Withheld = c == op.StorageWipe
			all[c] = r
		}
	}
	for _, role := range doc.Roles {
		for _, rule := range role.Allow {
			add(rule.Classes, rule.On)
			if rule.Undo != "" {
				add([]op.Class{op.GuestSetAside, op.GuestKeep}, rule.On)
			}
			if rule.ProtectBackup { // on any storage
				add([]op.Class{op.BackupProtect}, gate.On{})
			}
		}
	}
	for _, rule := range doc.Benign {
		add(rule.Classes, rule.On)
	}
	for c, r := range all {
		if slices.Contains(r.Storages, gate.AllStorages) {
			r.Storages = nil // the rights are then on /storage, where new storages inherit them
			all[c] = r
		}
	}
	return all
}

func union(x, y []string) []string {
	all := slices.Concat(x, y)
	slices.Sort(all)
	return slices.Compact(all)
}

func longestLifetime(doc gate.PolicyDocument) time.Duration {
	longest := time.Duration(0)
	for _, role := range doc.Roles {
		if d, err := text.ParseDuration(role.MaxLifetime); err == nil {
			longest = max(longest, d)
		}
	}
	return longest
}

// classList lists classes in the order of the documentation.
func classList(classes []op.Class) string {
	var names []string
	for _, c := range op.Classes() {
		if slices.Contains(classes, c) {
			names = append(names, string(c))
		}
	}
	return strings.Join(names, ", ")
}

// forClasses describes the classes that need something.
func forClasses(classes []op.Class) string {
	if len(classes) == 0 {
		return "every class"
	}
	return classList(classes)
}

// warnOfMissingTopics names the topics that setup would add.
func (dr *doctor) warnOfMissingTopics(d *Diagnosis, doc gate.PolicyDocument) {
	if dr.conf.Serve.ProxmoxListen == "" {
		return
	}
	var topics []string
	for _, topic := range everyday.MissingTopics(doc) {
		topics = append(topics, string(topic))
	}
	if len(topics) > 0 {
		d.add(Warn, "policy", "sudo writ setup --complete-policy yes",
			"no role allows %s with the topics %s, so the gateway refuses these calls", op.HostCall, strings.Join(topics, ", "))
	}
}

// warnOfClusterKeys adds a warning for each key of a node that can approve.
func (dr *doctor) warnOfClusterKeys(d *Diagnosis, people map[string]gate.Person) {
	nodes := slices.Collect(maps.Keys(dr.conf.Host.Proxmox.Nodes))
	for _, name := range slices.Sorted(maps.Keys(people)) {
		for _, k := range people[name].Keys {
			if config.WhyKeyDoesNotCount(dr.now(), k) == "" && thisnode.IsClusterKey(k.Key, nodes) {
				key, _ := config.ParseKey(k)
				d.add(Warn, "keys", "enrol a key of "+name+"'s own, and revoke this one", "key %s of %s is %s",
					key.Fingerprint, name, thisnode.ClusterKeyText)
			}
		}
	}
}
