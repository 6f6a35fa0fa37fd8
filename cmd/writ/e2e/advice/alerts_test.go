//go:build slow || long

package advice

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
)

var alertRows = []row{
	{
		alert: "WritDown", when: "stopped", cause: lasting(3*time.Minute, (*site).stop),
		follow: func(p *person) {
			p.checks(`systemctl status writ`)
			p.checks(`journalctl -u writ -n 100`)
			p.types(`systemctl start writ`)
		},
	},
	{
		alert: "WritNotReady", when: "full disk", cause: lasting(6*time.Minute, fillDisk(1<<20)),
		follow: func(p *person) {
			p.checks(`GET /readyz`)
			p.sees(`its disk has`)
			p.opens("runbooks/WritLedgerDiskFilling.md")
			p.does(`Enlarge the disk`, p.repair)
			p.waits(`resumes within a minute`, time.Minute)
		},
	},
	{
		alert: "WritLaunchingStopped", when: "wrong clock", cause: lasting(4*time.Minute, setHostClockBack),
		follow: func(p *person) {
			p.checks(`GET /readyz`)
			p.sees(`the clock says \d`)
			p.opens("incidents.md")
			p.does(`the same time server`, p.repair)
			p.waits(`resumes within two minutes`, 2*time.Minute)
		},
	},
	{
		alert: "WritLateTask", when: "destroy", cause: destroyLate,
		follow: func(p *person) {
			p.checks(`writ status`)
			p.checks(`writ events tail --types OpContested`)
			p.sees(`qmdestroy:100`)
			p.types(`writ decline ID`, "ID="+p.order)
			p.types(`writ store backup`)
			p.waits(`ends after an hour`, time.Hour)
			p.does(`lists the call for a week`, func() { p.stillListed = true })
		},
	},
	{alert: "WritBypassed", when: "while writ runs", cause: lasting(time.Minute, bypass), follow: followBypass},
	{
		alert: "WritBypassed", when: "before the first scrape",
		cause: func(s *site) {
			s.stop()
			bypass(s)
			s.pass(70 * time.Minute)
			s.monitor.setOff(true)
			s.start()
			s.monitor.setOff(false)
		},
		follow: followBypass,
	},
	{
		alert: "WritOpUnreadable", when: "foreign event",
		cause: func(s *site) {
			s.mustRun("store backup nightly")
			stream := eventstore.StreamID(op.StreamPrefix + strings.Repeat("5e", 16))
			_, err := s.Service.Store.Append(s.T.Context(), stream, eventstore.NoStream(),
				eventstore.Proposed{ID: eventstore.EventID{1}, Type: op.TypeStarted, Data: []byte(`{}`), Metadata: []byte(`{}`)})
			s.must(err)
		},
		follow: func(p *person) {
			p.checks(`writ audit verify`)
			p.sees(`op-5e5e5e5e`)
			p.types(`writ audit verify --store BACKUP`, "BACKUP=one/ledger-backups/nightly")
			p.types(`systemctl stop writ`)

			p.opens("incidents.md")
			p.does("Move an existing `ledger` away", func() { p.must(os.Rename(p.Path("ledger"), "evidence")) })
			p.does(`mv -T nightly ledger`, func() { p.must(os.Rename(p.Path("ledger-backups/nightly"), p.Path("ledger"))) })
			p.types(`writ store verify`)
			p.types(`writ store accept-rollback --reason "INC-12[^"]*"`, " --yes")
			p.types(`systemctl start writ`)
			p.types(`writ audit verify`)
		},
	},
	{
		alert: "WritOtherCopy", when: "old copy halts at its start", cause: rollMachineBack,
		follow: func(p *person) {
			p.opens("incidents.md")
			p.acceptsOldLedger()
		},
	},
	{
		alert: "WritOpWaitsForPerson", when: "lost node", cause: lasting(18*time.Minute, loseNodeDuringDestroy),
		follow: func(p *person) {
			p.checks(`writ recovery`)
			p.checks(`writ recovery show ID`, "ID="+p.order)
			p.settles()
		},
	},
	{
		alert: "WritQueueNearlyFull", when: "slow host",
		cause: lasting(6*time.Minute, func(s *site) {
			s.configure("limits: {queue: 2, parallel: 2}")
			s.restart()
			s.inject(cluster.Fault{Kind: cluster.TaskDelay, TaskType: "qmdestroy", Stage: "lock", Delay: 12 * time.Minute, Times: 2})
			s.destroyAtOnce(web)
			s.destroyAtOnce(far)
		}),
		follow: func(p *person) {
			p.types(`writ ops ls`)
			p.checks(`writ ops show NONCE`, "NONCE="+p.order)
			p.does(`Raise them`, func() { p.edit("writ.yaml", "queue: 2", "queue: 20") })
			p.types(`systemctl restart writ`)
			p.meansToLose(web)
			p.meansToLose(far)
		},
	},
	{
		alert: "WritAppendsUncertain", when: "database loses writes", database: true,
		cause: lasting(3*time.Minute, func(s *site) {
			loseAll := func(storetest.AppendCall) storetest.Fault { return storetest.Lost }
			s.database().Change(func(f *storetest.Faulty) { f.OnAppend = loseAll })
			s.repair = func() { s.database().Change(func(f *storetest.Faulty) { f.OnAppend = nil }) }
			go s.writ("request --reason routine --qemu " + fmt.Sprint(web))
		}),
		follow: func(p *person) {
			p.does(`check its nodes and the network`, p.repair)
			p.waits(`ends five minutes after`, 5*time.Minute)
		},
	},
	{
		alert: "WritLedgerDiskFilling", when: "other files", cause: lasting(11*time.Minute, fillDisk(100<<20)),
		follow: func(p *person) { p.does(`Remove other files`, p.repair) },
	},
	{
		alert: "WritUserConfigFilling", when: "unused users",
		cause: lasting(27*time.Minute, func(s *site) {
			s.Sim.FillUserConfig(450_000)
			s.repair = func() { s.Sim.FillUserConfig(1 << 20) }
		}),
		follow: func(p *person) {
			p.checks(`writ doctor`)
			p.does(`remove unused users`, p.repair)
			p.pass(time.Minute)
		},
	},
	{
		alert: "WritHostUnreachable", when: "network", cause: lasting(12*time.Minute, cutHost),
		follow: func(p *person) {
			p.checks(`writ doctor`)
			p.sees(`connection re(fused|set)`)
			p.does(`the network, a firewall`, p.repair)
			p.pass(time.Minute)
		},
	},
	{
		alert: "WritHostUnreachable", when: "op on a lost node", cause: lasting(12*time.Minute, loseNodeDuringDestroy),
		follow: func(p *person) {
			p.checks(`writ recovery ls`)
			p.checks(`writ recovery show ID`, "ID="+p.order)
			p.settles()
			p.waits(`ends about five minutes after`, 5*time.Minute)
		},
	},
	{
		alert: "WritViewBehind", when: "damaged block", cause: lasting(11*time.Minute, damageViews),
		follow: func(p *person) {
			p.checks(`writ projections`)
			p.sees(`failing`)
			p.checks(`writ store rebuild-views --wait`)
			p.sees(`nothing was rebuilt`)
			p.repairsViews()
		},
	},
	{
		alert: "WritNoticesNotDelivered", when: "changed address", cause: lasting(62*time.Minute, refuseNotices(http.StatusServiceUnavailable)),
		follow: func(p *person) {
			p.types(`writ requests ls`)
			p.checks(`writ notify test`)
			p.sees(`503`)
			p.does(`a changed address`, p.repair)
			p.types(`systemctl restart writ`)
			if p.countNotices("Stop web") == 0 {
				p.T.Error("the waiting notice is lost")
			}
		},
	},
	{alert: "WritNoticesGivenUp", when: "address is gone", cause: refuseNotices(http.StatusGone), follow: followLostNotices},
	{
		alert: "WritNoticesGivenUp", when: "before the first scrape",
		cause: func(s *site) {
			s.monitor.setOff(true)
			s.pass(70 * time.Minute)
			refuseNotices(http.StatusGone)(s)
			s.pass(time.Minute)
			s.monitor.setOff(false)
		},
		follow: followLostNotices,
	},
	{
		alert: "WritNeedsAttention", when: "freeze", cause: lasting(16*time.Minute, freeze),
		follow: func(p *person) {
			p.opens("guides/something-went-wrong.md")
			p.checks(`sudo writ status`)
			p.sees(`alice.* has frozen standing orders`)
			p.endsFreeze()
			p.types(`sudo writ status`)
			p.types(`sudo writ audit verify`)
		},
	},
}

func followBypass(p *person) {
	p.types(`writ changes ls`)
	p.sees(`destroyed outside writ, by root@pam`)
	p.waits(`ends after an hour`, time.Hour)
	p.does(`lists it for a week`, func() { p.stillListed = true })
}

func followLostNotices(p *person) {
	p.types(`writ requests ls`)
	if log := p.journal(); !strings.Contains(log, "gave up a notice") || !strings.Contains(log, "410 Gone") {
		p.T.Errorf("the log doesn't say what the runbook quotes:\n%s", log)
	}
	p.does(`write the new address into its file`, p.repair)
	p.types(`systemctl restart writ`)
	p.types(`writ notify test`)
	p.waits(`ends an hour after`, time.Hour)
}

func (p *person) repairsViews() {
	p.types(`sudo systemctl stop writ`)
	p.types(`sudo writ store rebuild-views --config /etc/writ/writ.yaml`)
	p.types(`sudo systemctl start writ`)
}
