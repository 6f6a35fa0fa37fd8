package metrics

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/writ-pve/writ/domain/attention"
)

// attentionList counts what needs attention. An unresponsive ledger delays that, so it has its own collector.
type attentionList func(ctx context.Context) []attention.Entry

var descAttention = desc("writ_attention_entries", "Things that need attention, by kind. writ status lists them, with what to do.", "kind")

// Describe implements [prometheus.Collector].
func (attentionList) Describe(ch chan<- *prometheus.Desc) { ch <- descAttention }

// Collect implements [prometheus.Collector].
func (list attentionList) Collect(ch chan<- prometheus.Metric) {
	counts := make(map[attention.Kind]float64)
	for _, e := range list(context.Background()) {
		counts[e.Kind]++
	}
	for _, kind := range attention.Kinds() {
		if kind == attention.Advice {
			continue // the released alert rule fires for every kind that it doesn't know
		}
		ch <- prometheus.MustNewConstMetric(descAttention, prometheus.GaugeValue, counts[kind], string(kind))
	}
}
