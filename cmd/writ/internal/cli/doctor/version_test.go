//go:build slow || long

package doctor

import (
	"strings"
	"testing"
)

func TestDoctorWarnsOfNewerRelease(t *testing.T) {
	for version, want := range map[string]State{
		"7.4-3": Fail, "8.0.4": Fail, "8.1.3": Warn, "8.3.5": Warn, "8.4.1": OK, "9.0.3": OK, "9.2.11": OK, "9.3.40": OK, "next": Fail,
	} {
		var dr doctor
		if dr.judgeVersion(version); dr.diagnosis.Checks[0].State != want {
			t.Errorf("%s: got %+v, want %s", version, dr.diagnosis.Checks[0], want)
		}
	}
	for _, version := range []string{"9.4.0", "9.10.1", "10.0.1"} {
		var dr doctor
		dr.judgeVersion(version)
		got := dr.diagnosis.Checks[0]
		if got.State != Warn || !strings.Contains(got.Found, "newer than 9.3") || !strings.Contains(got.Remedy, "writ rehearse") {
			t.Errorf("%s: got %+v", version, got)
		}
	}
}
