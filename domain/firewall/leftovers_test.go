package firewall_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/firewall"
)

func TestLeftoversSeparateAdvisedRulesFromOthers(t *testing.T) {
	in := func(action, port, source string) firewall.Rule {
		return firewall.Rule{Type: "in", Enable: 1, Action: action, DPort: port, Source: source}
	}
	drop, group := in("DROP", "8006", ""), firewall.Rule{Type: "group", Enable: 1, Action: "api"}
	lists := map[string][]firewall.Rule{
		"/cluster/firewall/rules": {
			{Type: "in", Action: "DROP"},
			in("ACCEPT", "8006", "+dc/writ-direct"), drop, in("ACCEPT", "7420", ""), in("ACCEPT", "8006", "+office"), drop, group,
		},
		"/nodes/up/firewall/rules":     {in("REJECT", "8000:8100", ""), in("DROP", "22", ""), group},
		"/cluster/firewall/groups/api": {in("ACCEPT", "8006", "+writ-direct"), drop},
	}
	errDown := errors.New("no route to host")
	left, err := firewall.Reader(func(path string, into any) error {
		if lists[path] == nil {
			return errDown
		}
		*into.(*[]firewall.Rule) = lists[path]
		return nil
	}).Leftovers([]string{"down", "up"}, []int{7420, 8006})
	if !errors.Is(err, errDown) {
		t.Errorf("got error %v, want that of the unreachable node", err)
	}
	for want, rules := range map[string][]firewall.PlacedRule{
		"rules/2 groups/api/1":               left.Closing,
		"rules/5 /nodes/up/firewall/rules/0": left.Limiting,
		"rules/1 rules/3 groups/api/0":       left.Unneeded,
	} {
		var got []string
		for _, r := range rules {
			got = append(got, strings.TrimPrefix(r.Path, "/cluster/firewall/"))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("got %v, want %s", got, want)
		}
	}
}
