package doctor

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/checkup"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/ownerrole"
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
		if !errors.As(err, new(*files.YAMLError)) {
			remedy = "writ policy check " + files.ShellQuote(path)
		}
		d.add(Fail, "policy", remedy, "%v", err)
		return d.Checks
	}

	doc := file.Document
	dr.classes, dr.lifetime = checkup.ReachOf(doc), longestLifetime(doc)
	if len(dr.classes) == 0 {
		d.add(Warn, "policy", "fill in people and roles, see the comments in it", "%s allows nothing", path)
	} else {
		d.ok("policy", "%s allows %s", path, checkup.ClassList(slices.Collect(maps.Keys(dr.classes))))
	}

	now := dr.now()
	for _, name := range slices.Sorted(maps.Keys(doc.People)) {
		for _, k := range doc.People[name].Keys {
			end, err := time.Parse(time.RFC3339, config.KeyEnd(k))
			if !config.WhyKeyDoesNotCount(now, k).Exists() && err == nil && end.Sub(now) < keysSoon {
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
	if checkup.LacksSettling(doc) {
		d.add(Warn, "policy", checkup.AddSettling+" in "+path+", and reload the service", "%s", checkup.NoSettling)
	}
	dr.warnOfMissingTopics(d, doc)
	return d.Checks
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

// warnOfMissingTopics names the topics that setup would add.
func (dr *doctor) warnOfMissingTopics(d *Diagnosis, doc gate.PolicyDocument) {
	if dr.conf.Serve.ProxmoxListen == "" {
		return
	}
	if topics := ownerrole.MissingTopics(doc); len(topics) > 0 {
		d.add(Warn, "policy", "sudo writ setup --complete-policy yes",
			"no role allows %s with the topics %s, so the gateway refuses these calls", op.HostCall, console.List(topics))
	}
}

// warnOfClusterKeys adds a warning for each key of a node that can approve.
func (dr *doctor) warnOfClusterKeys(d *Diagnosis, people map[string]gate.Person) {
	nodes := slices.Collect(maps.Keys(dr.conf.Host.Proxmox.Nodes))
	for _, name := range slices.Sorted(maps.Keys(people)) {
		for _, k := range people[name].Keys {
			if !config.WhyKeyDoesNotCount(dr.now(), k).Exists() && thisnode.IsClusterKey(k.Key, nodes) {
				key, _ := config.ParseKey(k)
				d.add(Warn, "keys", "enrol a key of "+name+"'s own, and revoke this one", "key %s of %s is %s",
					key.Fingerprint, name, thisnode.ClusterKeyText)
			}
		}
	}
}
