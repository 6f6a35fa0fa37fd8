package notice_test

import (
	"context"
	"testing"

	"github.com/writ-pve/writ/domain/notice"
)

func TestExactTimesKeepsNamesValuesAndExamples(t *testing.T) {
	const at = "2027-01-25T16:28:01Z"
	for text, want := range map[string]string{
		at + " (" + at + ")":                 "2027-01-25 16:28:01 UTC (2027-01-25 16:28:01 UTC)",
		"next line\n2027-01-25T16:28:01.25Z": "next line\n2027-01-25 16:28:01.25 UTC",
	} {
		if got := notice.ExactTimes(text); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	for _, text := range []string{
		"pbs:backup/vm/100/" + at, `revoked_at: "` + at + `"`, "not a time such as " + at, "not a time such as 2027-01-25 or " + at,
	} {
		if got := notice.ExactTimes(notice.Plain(text)); got != text {
			t.Errorf("got %q, want %q", got, text)
		}
	}
}

type lastNotice struct{ notice.Notice }

func (l *lastNotice) Send(_ context.Context, n notice.Notice) error {
	l.Notice = n
	return nil
}

func TestNoticesHaveRawTimesOnlyForPrograms(t *testing.T) {
	const raw, plain = "2027-01-25T16:28:01Z", "25 January 2027, 16:28 UTC"
	var got lastNotice
	n := notice.Notice{Title: raw, Text: raw, Details: map[string]string{"day": raw}}
	if err := (notice.Recipient{Target: &got}).Send(t.Context(), n, ""); err != nil {
		t.Fatal(err)
	}
	if got.Title != plain || got.Text != plain || got.Details["day"] != raw {
		t.Errorf("got %+v", got)
	}
}
