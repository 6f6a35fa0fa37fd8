//go:build slow || long

package service

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
)

// start starts the whole service, with its ledger on disk. The host uses TLS if the gateway does.
func (s *binSite) start() {
	s.startCluster(pvesim.Listen{Addr: "127.0.0.1:0", Plain: s.conf.Serve.ProxmoxTLS.CertFile == ""})
	var err error
	s.service, err = Start(s.tb.Context(), Options{Config: s.conf, Log: slog.New(slog.DiscardHandler), Version: "bench"})
	s.must(err)
	s.tb.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		s.must(s.service.Stop(ctx))
	})
	<-s.service.Ready()
}

// BenchmarkRecycleBin compares two services with 300 guests each. One has them all in its recycle bin.
func BenchmarkRecycleBin(b *testing.B) {
	empty, full := newBinSite(b), newBinSite(b)
	empty.start()
	full.start()
	full.fill()
	sleep(15 * time.Second) // until the short waits have ended
	full.wantFull()
	for name, path := range map[string]string{"guest": "/nodes/pve1/qemu/100/config", "list": "/cluster/resources?type=vm"} {
		b.Run(name, func(b *testing.B) {
			var with, without []time.Duration
			for b.Loop() { // in turns, so that other load affects both
				with = append(with, timeRead(b, full.service.GatewayURL, path))
				without = append(without, timeRead(b, empty.service.GatewayURL, path))
			}
			median := func(took []time.Duration) float64 {
				slices.Sort(took)
				return float64(took[len(took)/2].Microseconds())
			}
			b.ReportMetric(median(without), "empty-µs")
			b.ReportMetric(median(with), "full-µs")
			b.ReportMetric(median(with)-median(without), "added-µs")
			// On a busy machine, the medians mostly show how long the calls wait for a processor.
			b.ReportMetric(float64(slices.Min(without).Microseconds()), "fastest-empty-µs")
			b.ReportMetric(float64(slices.Min(with).Microseconds()), "fastest-full-µs")
		})
	}
	// This shows the first minutes. TestServiceWithFullRecycleBinStaysIdle has the average of days.
	b.Run("idle", func(b *testing.B) {
		const span = 2 * time.Minute
		empty.takeRequests(span)
		full.takeRequests(span)
		sleep(span)
		for name, s := range map[string]*binSite{"empty": empty, "full": full} {
			rate, _ := s.takeRequests(span)
			b.ReportMetric(rate, name+"-requests/min")
		}
	})
}
