//go:build slow || long

package config

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
)

func TestTimesAreAcceptedAsPeopleWriteThem(t *testing.T) {
	const key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIIqI4910CfGV/VLbLTy6XXLKZwm/HZQSG/N0iAG0D29c"
	for written, want := range map[string]string{
		"2027-01-31":                "2027-01-31T00:00:00Z",
		`"2027-01-31"`:              "2027-01-31T00:00:00Z",
		"2027-01-31 12:00":          "2027-01-31T12:00:00Z",
		"2027-01-31 12:00:30 UTC":   "2027-01-31T12:00:30Z",
		"2027-01-31T12:00:00+00:00": "2027-01-31T12:00:00Z",
		"2027-01-31 00:30+01:00":    "2027-01-30T23:30:00Z",
		"2027-01-31 12:00:00 -0530": "2027-01-31T17:30:00Z",
		"2027-01-31T12:00:00Z":      "2027-01-31T12:00:00Z",
		"2027-02-30":                "",
		"31.01.2027":                "",
		"2027-01-31 12:00 CET":      "",
		"2027-01-31T12:00:00.5Z":    "",
	} {
		for _, member := range []string{"not_before", "not_after", "revoked_at"} {
			file, err := ReadPolicy(writtest.File(t, "policy.yaml",
				"version: 1\nroles: {}\npeople:\n  alice:\n    keys:\n      - key: "+key+"\n        format: ssh\n        "+member+": "+
					written+"\n"))
			if err == nil {
				_, err = file.Compile(1)
			}
			if want == "" {
				if err == nil || !strings.Contains(err.Error(), written) {
					t.Errorf("%s: %s: got %v, want an error with the value", member, written, err)
				}
				continue
			}
			if err != nil {
				t.Fatalf("%s: %s: %v", member, written, err)
			}
			if k := file.Document.People["alice"].Keys[0]; k.NotBefore+k.NotAfter+k.RevokedAt != want {
				t.Errorf("%s: %s: got %+v, want %s", member, written, k, want)
			}
		}
	}
}
