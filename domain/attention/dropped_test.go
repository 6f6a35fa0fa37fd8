package attention_test

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/attention"
)

func TestDroppedCallsNeedAttentionForADay(t *testing.T) {
	now := time.Date(2027, 1, 3, 12, 0, 0, 0, time.UTC)
	ago := func(hours int) time.Time { return now.Add(-time.Duration(hours) * time.Hour) }

	got := attention.OfDroppedCalls(map[string][]time.Time{"backup": {ago(23), ago(24), ago(1)}, "ci": {ago(2)}, "old": {ago(24)}}, now)
	if len(got) != 2 || !strings.Contains(got[0].Text, "2 calls of backup") || !strings.Contains(got[1].Text, "1 call of ci") {
		t.Errorf("got %+v, want one entry for each client with a call in the last day", got)
	}
}
