package metrics_test

import (
	"context"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/metrics"
	"github.com/writ-pve/writ/domain/attention"
)

func TestAdviceFiresNoReleasedAlert(t *testing.T) {
	m := metrics.New("test", ticking())
	m.Watch(metrics.Sources{Engine: &standing{}, Queue: &standing{}, Attention: func(context.Context) []attention.Entry {
		return []attention.Entry{attention.OfUnlistedNodes([]string{"pve3"}), attention.OfRemovedNode("pve2")}
	}})

	got := figures(t, m)
	want(t, got, map[string]string{`writ_attention_entries{kind="node"}`: "1"})
	for name := range got {
		if strings.Contains(name, string(attention.Advice)) {
			t.Errorf("got %s, for which WritNeedsAttention would fire", name)
		}
	}
}
