//go:build slow || long

package doctor

import (
	"encoding/json"
	"testing"
)

func TestDoctorJudgesRulesForOwnPorts(t *testing.T) {
	const rule = `{"type": "in", "action": "ACCEPT", "enable": 1, "proto": "tcp", "dport": "7420,8007"`
	const (
		accepting = `{"enable": 1, "policy_in": "ACCEPT"}`
		direct    = `{"type": "in", "action": "ACCEPT", "enable": 1, "dport": "8006", "source": "+dc/writ-direct"},`
		drop      = `{"type": "in", "action": "DROP", "enable": 1, "dport": `
	)
	for _, c := range []struct {
		options, rules string
		state          State
		found          string
	}{
		{`{"enable": 1}`, rule + `}`, Warn, "port 8007 is open to addresses that can't reach port 8006"},
		{`{"enable": 1}`, `{"type": "group", "action": "writ", "enable": 1}`, Warn, "port 8007 is open"},
		{`{"enable": 1}`, rule + `, "source": "+dc/management"}`, OK, ""},
		{`{"enable": 1}`, rule + `, "source": "+dc/management", "errors": {"source": "no such ipset"}}`, Warn, "closes writ's port 7420"},
		{accepting, rule + `, "source": "+dc/management"}`, Warn, "port 8007 is open to all addresses"},
		{accepting, direct + drop + `"8006"}`, Warn, "port 8007 is open to all addresses"},
		{accepting, direct + rule + `, "source": "+dc/management"},` + drop + `"8006"},` + drop + `"8007"}`, OK, "no rule for all"},
		{accepting, ``, OK, "port 8007 to all addresses, as it does port 8006"},
		{`{}`, rule + `}`, OK, ""},
		{``, ``, Warn, "can't be read"},
	} {
		answers := map[string]string{
			"/cluster/firewall/options": c.options, "/cluster/firewall/rules": "[" + c.rules + "]",
			"/nodes/pve1/firewall/options": "{}", "/nodes/pve1/firewall/rules": "[]", "/cluster/firewall/groups/writ": "[" + rule + "}]",
		}
		dr := newDoctor(t, "")
		dr.conf.Listen, dr.conf.Serve.ProxmoxListen = ":7420", ":8007"
		dr.judgeOwnPorts("pve1", func(path string, into any) error { return json.Unmarshal([]byte(answers[path]), into) })
		wantFinding(t, dr, c.state, c.found)
	}
}
