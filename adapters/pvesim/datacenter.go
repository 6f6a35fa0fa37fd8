package pvesim

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// This file has the datacenter's options, and the call that follows next-id.

// optionFormats has the members of the options that the API returns as objects.
var optionFormats = map[string]map[string]cluster.Param{
	"next-id": {
		"lower": cluster.IntegerParam, "upper": cluster.IntegerParam,
		"enforce": cluster.Since93(cluster.BooleanParam), "unique": cluster.Since93(cluster.BooleanParam),
	},
	"token-policy": tokenPolicyFormat,
}

func (s *Sim) datacenterMethods() []cluster.Method {
	options := map[string]cluster.Param{
		"delete": cluster.StringListParam, "description": cluster.StringParam, "keyboard": cluster.StringParam,
	}
	for name := range optionFormats {
		options[name] = cluster.StringParam
	}
	options["token-policy"] = cluster.Since93(cluster.StringParam)
	return []cluster.Method{
		cluster.Get("/cluster/options", cluster.Method{Handle: s.with(showOptions)}),
		cluster.Put("/cluster/options", cluster.Method{
			Protected: true, Perm: cluster.OnRoot("Sys.Modify"), Params: options, Handle: s.with(setOptions),
		}),
		cluster.Get("/cluster/nextid",
			cluster.Method{Params: map[string]cluster.Param{"vmid": cluster.InPath["vmid"]}, Handle: s.with(nextID)}),
	}
}

// SetOption sets an option of the datacenter without any check, such as next-id to "enforce=1,unique=1". An empty value
// removes the option.
func (s *Sim) SetOption(name, value string) {
	s.clock.Do(func() {
		s.cluster.Options[name] = value
		if value == "" {
			delete(s.cluster.Options, name)
		}
	})
}

// showOptions returns the tags in use. Callers with Sys.Audit also get the options.
func showOptions(c *call) {
	tags := map[string]bool{}
	for vmid, g := range c.s.guests.Guests {
		if c.Can("/vms/"+strconv.Itoa(vmid), "VM.Audit") {
			for _, tag := range cluster.SplitList(g.Conf.Values["tags"]) {
				tags[tag] = true
			}
		}
	}
	out := row{"allowed-tags": append([]string{}, slices.Sorted(maps.Keys(tags))...)}
	if c.Can("/", "Sys.Audit") {
		out["description"], out["mac_prefix"] = "", "BC:24:11"
		for name, text := range c.s.cluster.Options {
			out[name] = shownOption(name, text)
		}
	}
	c.OK(out)
}

// shownOption returns an option as the API shows it. Members keep their text, except that switches become numbers.
func shownOption(name, text string) any {
	format, hasMembers := optionFormats[name]
	if !hasMembers {
		return text
	}
	members := row{}
	for part := range strings.SplitSeq(text, ",") {
		key, value, _ := strings.Cut(part, "=")
		members[key] = value
		if format[key].Kind == "boolean" {
			members[key] = cluster.Flag(value == "1")
		}
	}
	return members
}

func setOptions(c *call) {
	set := maps.Clone(c.Params)
	delete(set, "delete")
	for name, format := range optionFormats {
		if !c.Has(name) {
			continue
		}
		text, complaint := c.parseOption(name, format)
		if complaint != "" {
			c.FailParam(name, "invalid format - format error\n"+complaint+"\n")
			return
		}
		set[name] = text
	}

	if !c.Node.Quorate {
		c.Fail("cfs-lock 'file-datacenter_cfg' error: no quorum!")
		return
	}

	options := c.s.cluster.Options
	maps.Copy(options, set)
	for _, name := range cluster.SplitList(c.Params["delete"]) {
		delete(options, name)
	}
	maps.DeleteFunc(options, func(_, text string) bool { return text == "" })
	c.OK(nil)
}

// switchWords are the other spellings of 1 and 0 in a member.
var switchWords = map[string]string{"on": "1", "yes": "1", "true": "1", "off": "0", "no": "0", "false": "0"}

// parseOption returns the stored form of an option with members, or an error text.
func (c *call) parseOption(name string, format map[string]cluster.Param) (text, complaint string) {
	members := map[string]cluster.Value{}
	for _, part := range strings.FieldsFunc(c.Params[name], func(r rune) bool { return r == ',' }) {
		key, value, _ := strings.Cut(part, "=")
		if digit, ok := switchWords[strings.ToLower(value)]; ok && format[key].Kind == "boolean" {
			value = digit
		}
		members[key] = cluster.Value{Text: value}
	}
	valid, errs, _ := cluster.Parameters{Known: format, Version: c.s.cluster.Version}.Validate(nil, members)
	var parts []string
	for _, key := range slices.Sorted(maps.Keys(members)) {
		if errs[key] != "" {
			return "", name + "." + key + ": " + errs[key]
		}
		parts = append(parts, key+"="+valid[key])
	}
	return strings.Join(parts, ","), ""
}

func nextID(c *call) {
	if c.Has("vmid") {
		checkVMID(c)
		return
	}
	rule := c.s.cluster.NextIDRule()
	first := rule.Lower
	if c.Node.View == nil {
		first = max(first, c.s.guests.NextID())
	}
	for vmid := first; vmid < rule.Upper; vmid++ {
		if _, taken := c.Node.Exists(vmid); !taken && !c.s.cluster.SkipsVMID(vmid) {
			c.OK(strconv.Itoa(vmid))
			return
		}
	}
	c.Fail("unable to get any free VMID in range [" + strconv.Itoa(rule.Lower) + ", " + strconv.Itoa(rule.Upper) + "]")
}

// checkVMID checks that a new guest may use a VMID. A VMID in use is reported before any rule of next-id.
func checkVMID(c *call) {
	vmid := strconv.Itoa(c.VMID())
	_, taken := c.Node.Exists(c.VMID())
	switch refusal := c.s.cluster.RefuseVMID(c.VMID()); {
	case taken && c.s.cluster.Version.Since93():
		c.FailParam("vmid", "guest ID "+vmid+" is already in use")
	case taken:
		c.FailParam("vmid", "VM "+vmid+" already exists")
	case refusal != "":
		c.FailParam("vmid", refusal+"\n")
	default:
		c.OK(vmid)
	}
}
