package job

import "testing"

func TestMessageQuotesTaskErrorOnce(t *testing.T) {
	const ended = `the task ended with "dataset is busy"`
	if got := reasonsBesides(ended+` (its log says: "held")`, []string{"it is locked", ended}); got != "it is locked" {
		t.Errorf("got %q", got)
	}
}
