package firewall_test

import (
	"slices"
	"testing"

	"github.com/writ-pve/writ/domain/firewall"
)

func TestClosedPorts(t *testing.T) {
	t.Parallel()
	type rules = []firewall.Rule
	in := func(action, proto, dport, source string) firewall.Rule {
		return firewall.Rule{Type: "in", Enable: 1, Action: action, Proto: proto, DPort: dport, Source: source}
	}
	both, all := []int{443, 8007}, in("ACCEPT", "", "", "")
	for name, c := range map[string]struct {
		rules rules
		want  []int
	}{
		"no rule":                {nil, both},
		"one port":               {rules{in("ACCEPT", "tcp", "8007", "")}, []int{443}},
		"a name and a range":     {rules{in("ACCEPT", "tcp", "https,8000:8100", "+dc/office")}, nil},
		"other ports":            {rules{in("ACCEPT", "tcp", "ssh,http-alt,8006", "")}, both},
		"UDP":                    {rules{in("ACCEPT", "udp", "443,8007", "")}, both},
		"everything":             {rules{all}, nil},
		"an earlier drop":        {rules{in("DROP", "tcp", "8007", ""), all}, []int{8007}},
		"a drop for one address": {rules{in("DROP", "", "", "192.0.2.9"), all}, nil},
		"disabled":               {rules{{Type: "in", Action: "ACCEPT"}}, both},
		"outgoing":               {rules{{Type: "out", Action: "ACCEPT", Enable: 1}}, both},
		"with errors": {
			rules{{Type: "in", Action: "ACCEPT", Enable: 1, Errors: map[string]any{"source": "no such ipset"}}}, both,
		},
		"the macro SSH":   {rules{{Type: "in", Action: "ACCEPT", Enable: 1, Macro: "SSH"}}, both},
		"the macro HTTPS": {rules{{Type: "in", Action: "ACCEPT", Enable: 1, Macro: "HTTPS"}}, []int{8007}},
	} {
		if got := firewall.Closed(c.rules, both); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
