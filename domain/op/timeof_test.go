package op_test

import (
	"testing"

	"github.com/writ-pve/writ/domain/op"
)

func TestTimeOfOnlyReadsTheEventsOwnTime(t *testing.T) {
	const own, other = `"at":"2027-01-02T03:04:05Z"`, `"at":"2020-01-01T00:00:00Z"`
	for data, want := range map[string]bool{
		`{` + own + `}`: true,
		`{"check":{` + other + `},"name":"at",` + own + `}`: true,
		`{"check":{` + other + `}}`:                         false,
		`{"at":"0001-01-01T00:00:00Z"}`:                     false,
		`["at","2027-01-02T03:04:05Z"]`:                     false,
		`{"at":5}`:                                          false,
		`{"name":`:                                          false,
		``:                                                  false,
	} {
		if at, found := op.TimeOf([]byte(data)); found != want || (at.Year() == 2027) != want {
			t.Errorf("%s: got %s, %t", data, at, found)
		}
	}
}
