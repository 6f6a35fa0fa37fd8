package metrics

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/recoveryqueue"
)

// scrapeTime is the timeout for reading the queue in one scrape.
const scrapeTime = 5 * time.Second

// Sources are read on every scrape. Their methods must be safe to call at any time, and must not call the host.
type Sources struct {
	Engine interface {
		Unresolved() []job.Answer
		Suspended() error
	}
	Queue interface {
		List(ctx context.Context) ([]recoveryqueue.Item, error)
	}
	// Checks reports which readiness checks fail; optional.
	Checks func(ctx context.Context) map[string]bool
	// Attention returns what needs attention; optional.
	Attention func(ctx context.Context) []attention.Entry
	// OpenRequests returns all open requests; optional.
	OpenRequests func(ctx context.Context) ([]request.Request, error)
	// Bin returns all guests in the recycle bin; optional.
	Bin func(ctx context.Context) ([]request.Recycled, error)
	// Certificates returns the certificates on which the service depends; optional.
	Certificates func() []Certificate
	// QueueLimit is the maximum number of ops in flight.
	QueueLimit int
	// DiskSpace returns the free and the total bytes of the ledger's disk; nil if unknown.
	DiskSpace func() (free, total uint64, err error)
	// Kept returns how many bytes must be free for ops to be claimed; nil if unknown.
	Kept func() (uint64, error)
	// HostUsers returns the size and limit of the host's user.cfg in bytes, and the number of attempt tokens in it; false if
	// unknown. It is nil if writ doesn't write to that file.
	HostUsers func() (size, most, tokens int, known bool)
	// Syncs returns the histogram of fsyncs of the ledger's log: count, buckets and sum in seconds; nil if unknown.
	Syncs func() (count uint64, within map[float64]uint64, sum float64)
	// Newest returns the ledger's newest position. Without it, only the appends of this process count.
	Newest func(ctx context.Context) (eventstore.Position, error)
	// Views returns the progress of each view, by name.
	Views map[string]func() projections.Lag
	// ViewFilters has the streams that each view reads. The default is those of ops.
	ViewFilters map[string]eventstore.Filter
}

// Watch adds the gauges for the service's state. Call it at most once.
func (m *Metrics) Watch(s Sources) {
	m.registry.MustRegister(&state{m, s})
	if s.Checks != nil {
		m.registry.MustRegister(checks(s.Checks))
	}
	if s.Attention != nil {
		m.registry.MustRegister(attentionList(s.Attention))
	}
	if s.OpenRequests != nil {
		m.registry.MustRegister(openRequests{list: s.OpenRequests, now: m.now})
	}
	if s.Bin != nil {
		m.registry.MustRegister(recycleBin(s.Bin))
	}
	if s.Certificates != nil {
		m.registry.MustRegister(certificates{list: s.Certificates, now: m.now})
	}
}

type state struct {
	m *Metrics
	Sources
}

func desc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, labels, nil)
}

var (
	descInFlight      = desc("writ_ops_in_flight", "Ops in flight, by state. The source is a view that may lag.", "state")
	descOldest        = desc("writ_ops_in_flight_oldest_seconds", "The longest time that an op in flight has spent in its current state.")
	descCorrupt       = desc("writ_ops_corrupt", "ALARM: ops with a corrupt stream. They never run.")
	descQueueLimit    = desc("writ_queue_limit", "Maximum number of ops in flight. Further submissions are rejected.")
	descIndeterminate = desc("writ_ops_indeterminate", "Ops with an unknown outcome. People may have to settle them.")
	descUndecided     = desc(
		"writ_ops_indeterminate_oldest_seconds",
		"The longest time that an op with an unknown outcome has spent in its current state.",
	)
	descHalted    = desc("writ_launching_halted", "ALARM: 1 if launching is halted until an operator intervenes.")
	descOtherCopy = desc("writ_other_copy_suspected", "ALARM: 1 if launching is halted because the host knows attempts that this ledger lacks.")
	descPosition  = desc("writ_ledger_position", "The ledger's newest position. Absent while the ledger doesn't answer.")
	descFree      = desc("writ_ledger_disk_free_bytes", "Free bytes on the ledger's disk.")
	descTotal     = desc("writ_ledger_disk_bytes", "Size of the ledger's disk in bytes.")
	descKept      = desc("writ_ledger_disk_kept_bytes",
		"Bytes reserved on the ledger's disk for compaction and for recording how ops end. With less free space, no op is claimed.")
	descUsers = desc("writ_host_user_config_bytes",
		"Approximate size in bytes of the host's file of users, tokens and permissions. Launching stops at three quarters of the maximum.")
	descUsersMost    = desc("writ_host_user_config_max_bytes", "Maximum size in bytes of the host's file of users, tokens and permissions.")
	descTokens       = desc("writ_host_attempt_tokens", "Attempt tokens on the host.")
	descSyncs        = desc("writ_fsync_seconds", "Duration of fsyncs of the ledger's log. An append waits for one or two.")
	descViewPosition = desc("writ_view_position", "The ledger position that the view has reached.", "view")
	descViewCaughtUp = desc("writ_view_caught_up", "1 if the view has caught up with the ledger.", "view")
	descViewLag      = desc(
		"writ_view_lag_seconds",
		"How far the view's newest event lags behind the newest event that this process has recorded for it.", "view",
	)
	descBuilding = desc("writ_view_building_position",
		"The position that a view has reached while it is being built; compare with writ_ledger_position.", "view")
)

// Describe implements [prometheus.Collector].
func (s *state) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{
		descInFlight, descOldest, descCorrupt, descQueueLimit, descIndeterminate, descUndecided, descHalted, descOtherCopy,
		descPosition, descFree, descTotal, descKept, descUsers, descUsersMost, descTokens, descSyncs, descViewPosition,
		descViewCaughtUp, descViewLag, descBuilding,
	} {
		ch <- d
	}
}

// Collect implements [prometheus.Collector].
func (s *state) Collect(ch chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}

	now := s.m.now()
	gauge(descQueueLimit, float64(s.QueueLimit))
	halt := s.Engine.Suspended()
	gauge(descHalted, boolean(halt != nil))
	gauge(descOtherCopy, boolean(host.IsOtherCopy(halt)))
	s.collectQueue(now, gauge)
	s.collectUndecided(now, gauge)

	if newest, err := s.ledgerPosition(); err == nil {
		gauge(descPosition, float64(newest))
	}
	if s.DiskSpace != nil {
		if free, total, err := s.DiskSpace(); err == nil {
			gauge(descFree, float64(free))
			gauge(descTotal, float64(total))
		}
	}
	if s.Kept != nil {
		if kept, err := s.Kept(); err == nil {
			gauge(descKept, float64(kept))
		}
	}

	if s.HostUsers != nil {
		if size, most, tokens, known := s.HostUsers(); known {
			gauge(descUsers, float64(size))
			gauge(descUsersMost, float64(most))
			gauge(descTokens, float64(tokens))
		}
	}
	if s.Syncs != nil {
		count, within, sum := s.Syncs()
		ch <- prometheus.MustNewConstHistogram(descSyncs, count, sum, within)
	}

	for name, lag := range s.Views {
		l := lag()
		applied, _ := l.Applied.Position()
		gauge(descViewPosition, float64(applied), name)
		gauge(descViewCaughtUp, boolean(l.CaughtUp), name)
		if !l.CaughtUp && l.Err == nil {
			gauge(descBuilding, float64(applied), name)
		}

		streams, known := s.ViewFilters[name]
		if !known {
			streams = projections.OpStreams()
		}
		behind := time.Duration(0)
		if last := s.m.newest.in(streams); applied < last.position {
			since := l.RecordedAt
			if since.IsZero() {
				since = s.m.began // the view has applied nothing since the start
			}
			behind = max(0, last.at.Sub(since))
		}
		gauge(descViewLag, behind.Seconds(), name)
	}
}

// positionTime is short, because a scrape must still succeed while the ledger is down.
const positionTime = time.Second

func (s *state) ledgerPosition() (eventstore.Position, error) {
	if s.Newest == nil {
		return s.m.newest.in(projections.OpStreams()).position, nil
	}

	ctx, cancel := context.WithTimeout(context.Background(), positionTime)
	defer cancel()
	return s.Newest(ctx)
}

// collectQueue omits its metrics if the view can't be read, because a missing value is better than a wrong one.
func (s *state) collectQueue(now time.Time, gauge func(*prometheus.Desc, float64, ...string)) {
	ctx, cancel := context.WithTimeout(context.Background(), scrapeTime)
	defer cancel()
	items, err := s.Queue.List(ctx)
	if err != nil {
		return
	}

	states := map[op.State]int{op.StateStarted: 0, op.StateLaunching: 0, op.StateTaskRunning: 0}
	corrupt, oldest := 0, time.Duration(0)
	for _, it := range items {
		if it.Corrupt != "" {
			corrupt++
			continue
		}
		if !it.State.InFlight() {
			continue // it has ended, and its fence is not released yet
		}
		states[it.State]++
		oldest = max(oldest, now.Sub(it.Since))
	}

	for state, n := range states {
		gauge(descInFlight, float64(n), state.String())
	}
	gauge(descCorrupt, float64(corrupt))
	gauge(descOldest, oldest.Seconds())
}

func (s *state) collectUndecided(now time.Time, gauge func(*prometheus.Desc, float64, ...string)) {
	n, oldest := 0, time.Duration(0)
	for _, a := range s.Engine.Unresolved() {
		if a.Outcome == job.Indeterminate {
			n++
			oldest = max(oldest, now.Sub(a.Since))
		}
	}
	gauge(descIndeterminate, float64(n))
	gauge(descUndecided, oldest.Seconds())
}

func boolean(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// checks collects the readiness checks. An unresponsive ledger delays them, so they have their own collector.
type checks func(ctx context.Context) map[string]bool

var descFailing = desc("writ_check_failing", "1 if this check of GET /readyz fails. The check surveyed always fails on a standby.", "check")

// Describe implements [prometheus.Collector].
func (checks) Describe(ch chan<- *prometheus.Desc) { ch <- descFailing }

// Collect implements [prometheus.Collector].
func (c checks) Collect(ch chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), scrapeTime)
	defer cancel()
	for name, fails := range c(ctx) {
		ch <- prometheus.MustNewConstMetric(descFailing, prometheus.GaugeValue, boolean(fails), name)
	}
}

// Notices counts the notices for each recipient in the configuration.
type Notices struct {
	now  func() time.Time
	sent *prometheus.CounterVec
	lost *prometheus.CounterVec
	// lastLost has all recipients from the start.
	lastLost map[string]*lastEvent

	mu    sync.Mutex // guards since
	since map[string]time.Time
}

// Notices registers the metrics of the recipients, which start at zero. Call it once.
func (m *Metrics) Notices(recipients []string) *Notices {
	n := &Notices{
		now: m.now, since: make(map[string]time.Time), lastLost: make(map[string]*lastEvent),
		sent: prometheus.NewCounterVec(
			prometheus.CounterOpts{Name: "writ_notices_sent_total", Help: "Notices that a recipient accepted."},
			[]string{"recipient"},
		),
		lost: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "writ_notices_given_up_total", Help: "Notices that a recipient refused, or that couldn't be delivered for a day.",
		}, []string{"recipient"}),
	}
	m.registry.MustRegister(n.sent, n.lost)
	for _, r := range recipients {
		n.sent.WithLabelValues(r)
		n.lost.WithLabelValues(r)
		m.registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name:        "writ_notice_waiting_seconds",
			Help:        "How long a notice has been waiting for an unreachable recipient; 0 if none is waiting.",
			ConstLabels: prometheus.Labels{"recipient": r},
		}, func() float64 { return n.waiting(r) }))

		n.lastLost[r] = new(lastEvent)
		m.registry.MustRegister(n.lastLost[r].ageGauge(prometheus.GaugeOpts{
			Name:        "writ_notices_given_up_age_seconds",
			Help:        "Time since writ_notices_given_up_total last rose; +Inf if it hasn't.",
			ConstLabels: prometheus.Labels{"recipient": r},
		}, m.now))
	}
	return n
}

func (n *Notices) waiting(recipient string) float64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	if since := n.since[recipient]; !since.IsZero() {
		return n.now().Sub(since).Seconds()
	}
	return 0
}

// NoticeSent implements notice.Observer.
func (n *Notices) NoticeSent(recipient string) { n.sent.WithLabelValues(recipient).Inc() }

// NoticeGivenUp implements notice.Observer.
func (n *Notices) NoticeGivenUp(recipient string) {
	n.lost.WithLabelValues(recipient).Inc()
	if last := n.lastLost[recipient]; last != nil {
		last.note(n.now())
	}
}

// NoticeWaits implements notice.Observer.
func (n *Notices) NoticeWaits(recipient string, since time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.since[recipient] = since
}

// Traces counts dropped spans. Call it at most once.
func (m *Metrics) Traces(dropped func() uint64) {
	m.registry.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "writ_trace_spans_dropped_total",
		Help: "Spans that the trace collector rejected, or didn't accept in time. Ops never wait for the collector.",
	}, func() float64 { return float64(dropped()) }))
}
