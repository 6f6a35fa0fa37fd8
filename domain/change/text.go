package change

import "strings"

// String describes the call in a line, such as "PUT /nodes/pve1/qemu/105/config memory=4096 (was 2048)".
func (c *Call) String() string {
	text := new(strings.Builder)
	text.WriteString(c.Method + " " + c.Path)
	for _, p := range c.Params {
		text.WriteString(" " + p.Name)
		if p.Value != nil {
			text.WriteString("=" + *p.Value)
		}
		if p.Old != nil {
			text.WriteString(" (was " + *p.Old + ")")
		}
	}
	return text.String()
}

// Origin describes where a call came from, such as "192.0.2.7 via 127.0.0.1" behind a proxy.
func Origin(address, forwardedFor string) string {
	if forwardedFor == "" {
		return address
	}
	return forwardedFor + " via " + address
}
