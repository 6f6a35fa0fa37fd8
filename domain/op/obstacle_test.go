package op_test

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/writ-pve/writ/domain/op"
)

func TestOnlyTheFieldOfAnObstacleDecides(t *testing.T) {
	for _, text := range []string{"the guest is running", "", "protection: expect.name: a task's text"} {
		for _, c := range []struct {
			field, asked string
			want         bool
		}{
			{"status", op.FieldStatus, true},
			{"expect.status", op.FieldStatus, false},
			{"expect.name", op.FieldExpect, true},
			{"expected", op.FieldExpect, false},
			{"lock", op.FieldProtection, false},
			{"", op.FieldProtection, false},
		} {
			all := op.Obstacles{{Field: c.field, Text: text}}
			if all.Has(c.asked) != c.want || (len(all.Without(c.asked)) == 0) != c.want {
				t.Errorf("%#v is about %s: want %t", all, c.asked, c.want)
			}
		}
	}
}

func TestRecordedObstaclesKeepTheirBytes(t *testing.T) {
	recorded := []string{"lock: status: <a task's> \"text\"", "it runs", ": no field", "status: ", "", "class x: nothing carries it out"}
	data, err := op.Marshal(recorded)
	if err != nil {
		t.Fatal(err)
	}
	var all op.Obstacles
	if err := json.Unmarshal(data, &all); err != nil || all[0].Field != op.FieldLock || !slices.Equal(all, op.DecodeObstacles(recorded)) {
		t.Fatalf("got %#v, %v", all, err)
	}
	if again, err := op.Marshal(all); err != nil || string(again) != string(data) || !slices.Equal(all.Strings(), recorded) {
		t.Errorf("got %s, %v, want %s", again, err, data)
	}
}
