package proxmoxtest

import (
	"bytes"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/go-json-experiment/json"

	"github.com/writ-pve/writ/domain/op"
)

// contract is what one version of Proxmox VE accepts of writ's requests.
type contract struct {
	version string
	methods []method
}

// method is an API method with its parameters, including those in the path.
type method struct {
	Method     string               `json:"method"`
	Path       string               `json:"path"`
	AllowToken bool                 `json:"allow_token"`
	Parameters map[string]parameter `json:"parameters"`
	Pruned     bool                 `json:"pruned"`
}

// parameter has the host's checks of a parameter (pve-common JSONSchema.pm#check_prop).
type parameter struct {
	Type     string   `json:"type"`
	Optional bool     `json:"optional"`
	Format   string   `json:"format"`
	Pattern  string   `json:"pattern"`
	Enum     []string `json:"enum"`
	Minimum  *float64 `json:"minimum"`
	Maximum  *float64 `json:"maximum"`
	MinLen   int      `json:"min_length"`
	MaxLen   int      `json:"max_length"`
	Requires string   `json:"requires"`
}

// since93 are the parameters of Proxmox VE 9.3 that writ only sends if people sign them. Before 9.3, the simulator refuses them.
var since93 = map[string]parameter{"allow-identity-mismatch": {Type: "boolean"}, "sync-time-on-resume": {Type: "boolean"}}

// Contracts are checked for each request.
var Contracts = sync.OnceValues(func() ([]contract, error) {
	var all []contract
	for _, version := range []string{"8.4.5", "9.2.3"} {
		c := contract{version: version}
		for _, file := range []string{"pve-" + version, "both", "acl"} {
			text, err := testdata.ReadFile("testdata/contract/" + file + ".ndjson")
			if err != nil {
				return nil, err
			}
			number := 0
			for line := range bytes.Lines(text) {
				var m method
				number++
				if err := json.Unmarshal(line, &m, json.RejectUnknownMembers(true)); err != nil {
					return nil, fmt.Errorf("testdata/contract/%s.ndjson:%d: %w. README.md there says what a line holds", file, number, err)
				}
				c.methods = append(c.methods, m)
			}
		}
		all = append(all, c)
	}
	return all, nil
})

// Complain returns why the host would refuse a call, or "".
func (c contract) Complain(got Call) string { return c.check(got).String() }

// Version returns the version of Proxmox VE.
func (c contract) Version() string { return c.version }

var placeholder = regexp.MustCompile(`\{\w+\}`)

// Describes reports whether the contract has a call. The names of the path's placeholders don't matter.
func (c contract) Describes(verb, path string) bool {
	form := func(path string) string { return placeholder.ReplaceAllString(path, "{}") }
	return slices.ContainsFunc(c.methods, func(m method) bool { return m.Method == verb && form(m.Path) == form(path) })
}

func (c contract) check(got Call) op.Obstacle {
	for _, m := range c.methods {
		if inPath, fits := m.match(got); fits {
			if why := m.complain(got, inPath); why.Exists() {
				return op.Becausef("PVE %s: %s: %s", c.version, got, why)
			}
			return op.Obstacle{}
		}
	}
	return op.Becausef("PVE %s: %s: no such call in testdata/contract, whose README.md says how to add it", c.version, got)
}

// match returns the parameters in a path that fits the method. Only a volume's name may have slashes.
func (m method) match(got Call) (inPath map[string]string, fits bool) {
	if fixed, _, _ := strings.Cut(m.Path, "{"); m.Method != got.Method || !strings.HasPrefix(got.Path, fixed) {
		return nil, false
	}
	want, have := strings.Split(m.Path, "/"), strings.Split(got.Path, "/")
	if len(have) < len(want) {
		return nil, false
	}

	inPath = make(map[string]string)
	for i, w := range want {
		name, variable := strings.CutPrefix(w, "{")
		text := have[i]
		switch {
		case w == "{volume}":
			text, have = strings.Join(have[i:], "/"), have[:i+1]
		case !variable && w != text:
			return nil, false
		case !variable:
			continue
		}

		plain, err := url.PathUnescape(text)
		if err != nil || plain == "" {
			return nil, false
		}
		inPath[strings.TrimSuffix(name, "}")] = plain
	}
	return inPath, len(have) == len(want)
}

func (m method) complain(got Call, inPath map[string]string) op.Obstacle {
	if got.Token && !m.AllowToken {
		return op.Because("it takes no API token")
	}
	if got.Body && (m.Method == "GET" || m.Method == "DELETE") {
		return op.Because("it has a body")
	}

	given := maps.Clone(inPath)
	for name, values := range got.Params {
		if _, twice := given[name]; twice || len(values) != 1 {
			return op.Becausef("parameter %s is given twice", name)
		}
		given[name] = values[0]
	}

	for _, name := range slices.Sorted(maps.Keys(given)) {
		p, known := m.Parameters[name]
		if !known {
			p, known = since93[name]
		}
		if !known {
			return op.Becausef("parameter %s is unknown", name)
		}
		if why := p.complain(given[name]); why.Exists() {
			return op.Becausef("parameter %s: %q %s", name, given[name], why)
		}
		if _, with := given[p.Requires]; p.Requires != "" && !with {
			return op.Becausef("parameter %s requires %s", name, p.Requires)
		}
	}

	for name, p := range m.Parameters {
		if _, there := given[name]; !there && !p.Optional {
			return op.Becausef("parameter %s is missing", name)
		}
	}
	return op.Obstacle{}
}

// formats are the API's own formats of writ's parameters.
var formats = map[string]*regexp.Regexp{
	"prune-backups":            regexp.MustCompile(`^keep-(?:all=[01]|(?:last|hourly|daily|weekly|monthly|yearly)=[0-9]+)$`),
	"pve-configid-list":        regexp.MustCompile(`^[a-z][a-z0-9_]*(?:,[a-z][a-z0-9_]*)*$`),
	"pve-node":                 regexp.MustCompile(`^[a-zA-Z0-9](?:[a-zA-Z0-9-]*[a-zA-Z0-9])?$`),
	"pve-vmid":                 regexp.MustCompile(`^[1-9][0-9]{2,8}$`),
	"pve-vmid-list":            regexp.MustCompile(`^[1-9][0-9]{2,8}(?:,[1-9][0-9]{2,8})*$`),
	"pve-configid":             regexp.MustCompile(`^[a-zA-Z][a-zA-Z0-9_-]+$`),
	"pve-storage-content":      regexp.MustCompile(`^(?:images|rootdir|vztmpl|iso|backup|snippets|import|none)$`),
	"pve-storage-content-list": regexp.MustCompile(`^(?:(?:images|rootdir|vztmpl|iso|backup|snippets|import)(?:,|$))+$`),
	"pve-storage-id":           regexp.MustCompile(`^[a-zA-Z][a-zA-Z0-9._-]*[a-zA-Z0-9]$`),
	"pve-userid":               regexp.MustCompile(`^[^\s:/]+@[A-Za-z][A-Za-z0-9._-]+$`),
	"pve-poolid":               regexp.MustCompile(`^[A-Za-z0-9._-]+(?:/[A-Za-z0-9._-]+){0,2}$`),
	"pve-roleid-list":          regexp.MustCompile(`^[A-Za-z0-9._-]+$`),
	"pve-tokenid-list":         regexp.MustCompile(`^[^\s:/]+@[A-Za-z][A-Za-z0-9._-]+![A-Za-z][A-Za-z0-9._-]+$`),

	"pve-ha-resource-or-vm-id": regexp.MustCompile(`^(?:[a-z]+:\S+|[0-9]+)$`),
}

func (p parameter) complain(text string) op.Obstacle {
	switch p.Type {
	case "boolean":
		if text != "0" && text != "1" {
			return op.Because("is not a boolean: it must be 0 or 1")
		}
	case "integer":
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil || strconv.FormatInt(n, 10) != text {
			return op.Because("is not an integer")
		}
		tooSmall := p.Minimum != nil && float64(n) < *p.Minimum
		tooLarge := p.Maximum != nil && float64(n) > *p.Maximum
		if tooSmall || tooLarge {
			return op.Because("is out of bounds")
		}
	case "string":
		tooLong := p.MaxLen > 0 && len(text) > p.MaxLen
		if len(text) < p.MinLen || tooLong {
			return op.Because("is too short or too long")
		}
	default:
		return op.Because("is of type " + p.Type + ", which this test does not know")
	}

	if len(p.Enum) > 0 && !slices.Contains(p.Enum, text) {
		return op.Becausef("is not one of %q", p.Enum)
	}
	if p.Pattern != "" && !perl(p.Pattern).MatchString(text) {
		return op.Because("does not match " + p.Pattern)
	}
	if p.Format != "" {
		form := formats[p.Format]
		switch {
		case form == nil:
			return op.Because("is of format " + p.Format + ", which this test does not know")
		case !form.MatchString(text):
			return op.Because("is not of format " + p.Format)
		}
	}
	return op.Obstacle{}
}

// perl compiles a pattern for a whole text, like the host.
func perl(pattern string) *regexp.Regexp {
	return regexp.MustCompile(`^(?:` + strings.ReplaceAll(pattern, "(?^:", "(?:") + `)$`)
}
