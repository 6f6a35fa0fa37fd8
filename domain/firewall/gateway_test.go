package firewall_test

import (
	"testing"

	"github.com/writ-pve/writ/domain/firewall"
)

func TestGatewayIsExposedIfMoreAddressesReachItThanTheHost(t *testing.T) {
	t.Parallel()
	type rules = []firewall.Rule
	in := func(action, dport, source string) firewall.Rule {
		return firewall.Rule{Type: "in", Enable: 1, Action: action, Proto: "tcp", DPort: dport, Source: source}
	}
	var (
		on, accepting   = firewall.Options{Enable: "1"}, firewall.Options{Enable: "1", PolicyIn: "ACCEPT"}
		open, advised   = in("ACCEPT", "8007", ""), in("ACCEPT", "8007", "+dc/management")
		direct, dropAPI = in("ACCEPT", "8006", "+dc/writ-direct"), in("DROP", "8006", "")
		office          = in("ACCEPT", "8006:8007", "192.0.2.0/28")
	)
	for name, c := range map[string]struct {
		options firewall.Options
		rules   rules
		want    bool
	}{
		"a rule without a source":          {on, rules{open}, true},
		"a source of all addresses":        {on, rules{in("ACCEPT", "8007", "0.0.0.0/0")}, true},
		"the old rule after the new one":   {on, rules{advised, open}, true},
		"the advised rule":                 {on, rules{advised}, false},
		"the firewall is off":              {firewall.Options{}, rules{open}, false},
		"the node's firewall is off":       {firewall.Options{Enable: "1", NodeEnable: "0"}, rules{dropAPI}, false},
		"a disabled rule":                  {on, rules{{Type: "in", Action: "ACCEPT"}}, false},
		"only the page is open":            {on, rules{advised, in("ACCEPT", "7420", "")}, false},
		"the host is open, too":            {on, rules{open, in("ACCEPT", "8006", "")}, false},
		"everything is accepted":           {accepting, rules{open}, false},
		"only the host is dropped":         {accepting, rules{dropAPI}, true},
		"the host is closed to management": {on, rules{advised, office, dropAPI}, true},
		"both have the same rules":         {on, rules{office, in("DROP", "8006:8007", "")}, false},
		"the bypass is closed":             {on, rules{direct, dropAPI, advised}, false},
		"only the bypass is closed":        {accepting, rules{direct, dropAPI}, false},
		"a closed bypass and the old rule": {on, rules{direct, dropAPI, open}, true},
	} {
		if got := firewall.Exposes(c.options, c.rules, 8007); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
