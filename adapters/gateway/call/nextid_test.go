package call_test

import "testing"

func TestTurningOffNextIDSwitchesNeedsApproval(t *testing.T) {
	const both, onlyUnique, onlyRange = `{"enforce":1,"lower":"100","unique":"1"}`, `{"unique":true}`, `{"enforce":0,"lower":100}`
	for _, c := range []struct{ old, form, want string }{
		{both, "next-id=enforce=0,unique=1", approval},
		{both, "next-id=enforce=1,unique=off", approval},
		{both, "next-id=enforce=1,lower=100", approval},
		{both, "next-id=lower=200", approval},
		{both, "next-id=", approval},
		{both, "delete=next-id", approval},
		{both, "delete=next-id&next-id=enforce=1,unique=1", approval},
		{both, "delete=keyboard,next-id", "refused: delete: people can only approve delete=next-id"},
		{both, "next-id=lower=200&keyboard=de", "refused: keyboard: people can't approve it together with this change"},
		{both, "next-id=lower=200,upper=900,unique=1,enforce=1", passes},
		{both, "next-id=enforce=Yes,unique=on&keyboard=de", passes},
		{both, "keyboard=de&delete=language", passes},
		{onlyUnique, "next-id=enforce=1", approval},
		{onlyUnique, "next-id=lower=200,unique=1", passes},
		{onlyRange, "next-id=lower=200", passes},
		{onlyRange, "delete=next-id", passes},
		{"", "next-id=lower=200", passes},
		{"", "delete=next-id", passes},
	} {
		h := host{"/cluster/options": {}, "/access/permissions?path=/": {"/": `{"Sys.Audit":0,"Sys.Modify":1}`}}
		if c.old != "" {
			h["/cluster/options"]["next-id"] = c.old
		}
		h.check(t, "PUT", "/cluster/options", c.form, c.want)
	}
}

func TestHiddenNextIDCountsAsEnforced(t *testing.T) {
	h := host{"/cluster/options": {}, "/access/permissions?path=/": {"/": `{"Sys.Modify":1}`}}
	h.check(t, "PUT", "/cluster/options", "next-id=lower=200", approval)
	h.check(t, "PUT", "/cluster/options", "next-id=enforce=1,lower=200,unique=1", passes)
	host{}.check(t, "PUT", "/cluster/options", "delete=next-id", "can't read /cluster/options")
}
