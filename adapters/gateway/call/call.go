package call

import (
	"slices"
	"strings"
	"unicode"
)

// A Call is a parsed request for the host's API.
type Call struct {
	// Method is GET, POST, PUT or DELETE.
	Method string
	// Path is decoded, and has no /api2 prefix, empty parts or trailing slash: /nodes/pve1/qemu/911.
	Path   string
	Format Format
	// Params come from the query and the body, not from the path.
	Params Params
	// Dropped is the retention that the caller sent, if the gateway has turned it off. It is only for the record.
	Dropped Params
}

// Reads reports whether the call changes nothing.
func (c Call) Reads() bool { return c.Method == "GET" }

// Unprotects reports whether a change of a guest's configuration removes its protection.
func (c Call) Unprotects() bool {
	turnsOff := c.Params.Has("protection") && c.Params.Get("protection") != "1"
	return turnsOff || c.lists("delete", "protection")
}

// Params are parameters as the host parses them: repeated ones are lists.
type Params map[string][]string

// Get returns a parameter as a single value, as the host reads it: list items are joined by commas.
// It is empty if the parameter is missing.
func (p Params) Get(name string) string { return strings.Join(p[name], ",") }

// Has reports whether a parameter is present, even if it is empty.
func (p Params) Has(name string) bool {
	_, given := p[name]
	return given
}

// list returns the names in a list parameter. The host splits lists at commas, semicolons, white
// space and zero bytes, none of which can be in a name.
func (c Call) list(param string) []string { return splitList(c.Params.Get(param)) }

func splitList(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool {
		isAlphanumeric := unicode.IsLetter(r) || unicode.IsDigit(r)
		return !isAlphanumeric && r != '-' && r != '_'
	})
}

// lists reports whether a list parameter contains one of the names.
func (c Call) lists(param string, names ...string) bool {
	return slices.ContainsFunc(c.list(param), func(name string) bool { return slices.Contains(names, name) })
}

// Format is the format of the response, which the beginning of the path selects.
type Format uint8

const (
	// JSON is /api2/json.
	JSON Format = iota
	// ExtJS is /api2/extjs, which the host's own web page uses. Its errors have status 200, and the real one in the
	// body.
	ExtJS
	// Foreign is any other, such as the file that opens a console. The gateway's refusals are JSON then.
	Foreign
)
