//go:build slow || long

package advice

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
)

var kindRows = []row{
	{
		kind: attention.Ledger, when: "database is away", database: true,
		cause: lasting(time.Minute, func(s *site) { s.database().Cut() }),
		follow: func(p *person) {
			p.does(`Check the ledger's database`, p.database().Heal)
			p.pass(time.Minute)
			p.checks(`writ doctor`)
		},
	},
	{
		kind: attention.Halted, when: "wrong clock", cause: lasting(3*time.Minute, setHostClockBack),
		follow: func(p *person) {
			p.checks(`writ recovery ls`)
			p.does(`the clock says`, p.repair)
			p.waits(`resume once the cause is gone`, 2*time.Minute)
		},
	},
	{
		kind: attention.Halted, when: "old copy", cause: rollMachineBack,
		follow: func(p *person) {
			p.does(`Stop whatever else acts`, p.stop)
			p.types(`writ store accept-rollback`, " --reason 'the machine was rolled back' --yes")
			p.does(`start the service`, p.start)
		},
	},
	{
		kind: attention.Node, when: "pvedaemon is down",
		cause: lasting(11*time.Minute, func(s *site) {
			s.inject(cluster.Fault{Kind: cluster.FaultAnswer, Path: "/nodes/pve2/**", Status: 595, Times: -1})
		}),
		follow: func(p *person) {
			p.checks(`writ doctor`)
			p.does(`pvedaemon`, p.repair)
			p.pass(time.Minute)
		},
	},
	{
		kind: attention.Advice, when: "member isn't listed",
		cause: lasting(time.Minute, func(s *site) {
			s.unlistNode("pve2")
			s.restart()
		}),
		follow: func(p *person) {
			p.types(`sudo writ setup`, " --yes --no-guest --admin-password-file root")
			p.does(`restart the service`, p.restart)
		},
	},
	{
		kind: attention.Node, when: "member was removed",
		cause: lasting(11*time.Minute, func(s *site) {
			s.must(s.Sim.Node("pve2", pvesim.NodeControl{Up: new(false), Member: new(false)}))
		}),
		follow: func(p *person) {
			p.does(`host.proxmox.nodes lists pve2.* Remove it there`, func() { p.unlistNode("pve2") })
			p.does(`restart the service`, p.restart)
		},
	},
	{
		kind: attention.Host, when: "network", cause: lasting(time.Minute, cutHost),
		follow: func(p *person) {
			p.checks(`writ doctor`)
			p.does(`connection re(fused|set)`, p.repair)
		},
	},
	{
		kind: attention.Quorum, when: "other node is away",
		cause: lasting(11*time.Minute, func(s *site) {
			s.must(s.Sim.Node("pve2", pvesim.NodeControl{Up: new(false)}))
			s.setNode("pve1", pvesim.NodeControl{Quorate: new(false)}, pvesim.NodeControl{Quorate: new(true)})
		}),
		follow: func(p *person) {
			p.does(`Bring the other nodes back`, func() {
				p.must(p.Sim.Node("pve2", pvesim.NodeControl{Up: new(true)}))
				p.repair()
			})
			p.pass(time.Minute)
		},
	},
	{
		kind: attention.NotReady, when: "full disk", cause: lasting(time.Minute, fillDisk(1<<20)),
		follow: func(p *person) { p.does(`Free some space on that disk`, p.repair) },
	},
	{
		kind: attention.Access, when: "role has lost privileges",
		cause: lasting(11*time.Minute, func(s *site) {
			s.Sim.Revoke("/", s.Conf.Host.Proxmox.User)
			s.Sim.Revoke("/vms", s.Conf.Host.Proxmox.User)
		}),
		follow: func(p *person) {
			p.checks(`writ doctor`)
			for _, command := range regexp.MustCompile(`(?m)^\s*(pveum .*)$`).FindAllStringSubmatch(p.writ("doctor").text, -1) {
				p.types(regexp.QuoteMeta(command[1]))
			}
			p.pass(time.Minute)
		},
	},
	{
		kind: attention.Outcome, when: "lost node", cause: lasting(3*time.Minute, loseNodeDuringDestroy),
		follow: func(p *person) {
			p.checks(`writ recovery show \w{8}`)
			p.settles()
		},
	},
	{kind: attention.LateCall, when: "destroy", cause: destroyLate, follow: followLateCall},
	{kind: attention.LateCall, when: "rollback while writ is off", cause: rollBackLate, follow: followLateCall},
	{
		kind: attention.LateCall, when: "destroy before a takeover", database: true,
		cause: func(s *site) {
			destroyLate(s)
			s.addStandby()
			s.stop()
			s.pass(2 * time.Minute)
			s.start()
			s.standby.Stop()
			s.pass(time.Minute)
		},
		follow: followLateCall,
	},
	{
		kind: attention.Damaged, when: "half a destroy",
		cause: func(s *site) {
			s.inject(cluster.Fault{Kind: cluster.TaskFail, TaskType: "qmdestroy", Stage: cluster.StageAccess})
			s.destroyAtOnce(web)
		},
		follow: func(p *person) {
			p.checks(`writ ops show \w{8}`)
			p.waits(`ends after a day`, day)
		},
	},
	{
		kind: attention.Bypassed, when: "destroy at the host", cause: lasting(time.Minute, bypass),
		follow: func(p *person) {
			p.types(`writ changes`)
			p.sees(`destroyed outside writ, by root@pam`)
			p.waits(`in the last week`, week)
		},
	},
	{
		kind: attention.Certificate, when: "gateway's expires",
		cause: func(s *site) {
			s.renewCertificate()
			s.edit("writ.yaml", "  proxmox_listen:", "  proxmox_tls: {cert_file: cert.pem, key_file: key.pem}\n  proxmox_listen:")
			s.restart()
			s.pass(40 * time.Minute)
		},
		follow: func(p *person) { p.does(`Renew it`, p.renewCertificate) },
	},
	{
		kind: attention.Approvers, when: "too few holders",
		cause: func(s *site) {
			s.letKeyEnd()
			s.skip(10 * day)
		},
		follow: func(p *person) {
			p.checks(`sudo writ invite NAME`, "NAME=alice")
			p.types(`writ invite alice --number \S+`, "NUMBER="+p.makePasskey())
			if entries := p.listed(attention.Approvers); entries != "" {
				p.T.Fatalf("the passkey doesn't help: %s", entries)
			}

			p.must(errors.Join(os.Remove("alice.key"), os.Remove("alice.key.pub"))) // the harness only signs with an SSH key
			p.mustRun("keygen --no-passphrase --person alice --out alice.key")
			p.mustRun("people add-key alice alice.key.pub --yes")
		},
	},
	{
		kind: attention.Policy, when: "edited file",
		cause:  lasting(time.Minute, func(s *site) { s.edit("policy.yaml", "undo: 10m", "undo: 5m") }),
		follow: func(p *person) { p.types(`sudo systemctl reload writ`) },
	},
	{
		kind: attention.Policy, when: "typo",
		cause: func(s *site) { s.edit("policy.yaml", "undo: 10m", "unndo: 10m") },
		follow: func(p *person) {
			p.checks(`writ policy check \S+`)
			p.does(`Correct it`, func() { p.edit("policy.yaml", "unndo", "undo") })
			p.types(`writ policy check \S+`)
			p.types(`sudo systemctl reload writ`)
		},
	},
	{
		kind: attention.Notices, when: "address is gone", cause: lasting(time.Minute, refuseNotices(http.StatusGone)),
		follow: func(p *person) {
			p.checks(`sudo writ notify test`)
			p.does(`410`, p.repair)
			p.does(`restart the service`, p.restart)
		},
	},
	{
		kind: attention.Background, when: "broken file of clients",
		cause: func(s *site) {
			addTool(s)
			s.edit("gateway-clients.yaml", "credential", "credentail")
		},
		follow: func(p *person) {
			p.does(`Correct the file`, func() { p.edit("gateway-clients.yaml", "credentail", "credential") })
		},
	},
	{
		kind: attention.Background, when: "damaged views", cause: damageViews, follow: (*person).repairsViews,
	},
	{
		kind: attention.OtherInstance, when: "standby is stopped", database: true,
		cause: lasting(2*time.Minute, func(s *site) {
			s.addStandby()
			s.standby.Stop()
		}),
		follow: func(p *person) {
			p.does(`Start it`, func() { p.must(p.standby.TryStart()) })
			p.pass(time.Minute)
		},
	},
	{
		kind: attention.Frozen, when: "by alice", cause: freeze,
		follow: func(p *person) {
			p.types(`writ freeze --help`)
			p.types(`writ standing ls`)
			p.sees(`(?i)freeze 1\b`)
			p.types(`writ sign --unfreeze NUMBER .*? FILE`, "NUMBER=1", "ROLE=resolver", "NAME=alice", "TEXT=over", "FILE=alice.key", " --yes")
			p.types(`writ unfreeze freeze-NUMBER.unfreeze`, "NUMBER=1")
		},
	},
	{
		kind: attention.Tool, when: "token has expired",
		cause: lasting(11*time.Minute, func(s *site) {
			addTool(s)
			s.Sim.ExpireToken("terraform@pve!ci", time.Now().Unix())
		}),
		follow: func(p *person) {
			p.types(`sudo writ gateway client remove terraform --credential '\S+'`)
			p.pass(time.Minute)
		},
	},
	{
		kind: attention.Token, when: "caller's expires",
		cause: func(s *site) {
			s.mustRun("token create robot --scope read --expires 30d")
			s.skip(25 * day)
		},
		follow: func(p *person) { p.types(`sudo writ token create robot --replace --expires 90d`) },
	},
	{
		kind: attention.KeyEnds, when: "alice's",
		cause: func(s *site) {
			s.letKeyEnd()
			s.restart()
		},
		follow: func(p *person) {
			p.mustRun("keygen --no-passphrase --person alice --out new.key")
			p.types(`sudo writ people add-key alice FILE`, "FILE=new.key.pub", " --yes")
		},
	},
	{
		kind: attention.Storage, when: "nearly full",
		cause: func(s *site) {
			s.Sim.FillStorage("local-lvm", 95)
			s.request(fmt.Sprint("--qemu ", web))
			s.pass(11 * time.Minute)
		},
		follow: func(p *person) {
			p.types(`writ bin destroy GUEST`, "GUEST=web")
			p.approves()
			p.meansToLose(web)
		},
	},
	{
		kind: attention.Protected, when: "guest changed behind a fence",
		cause: func(s *site) {
			s.inject(cluster.Fault{Kind: cluster.FaultCut, Method: http.MethodDelete, Path: "/nodes/*/qemu/*"})
			s.destroyAtOnce(web)
			s.pass(2 * time.Minute)
			s.Sim.EditGuest(web, map[string]string{"tags": "needed"})
			s.pass(10 * time.Minute)
		},
		follow: func(p *person) {
			p.checks(`writ recovery ls`)
			p.types(`qm set \d+ --delete protection`)
			p.pass(time.Minute)
		},
	},
	{
		kind: attention.Stuck, when: "changed guest",
		cause: lasting(undo+time.Minute, func(s *site) {
			s.remove(web)
			s.Sim.EditGuest(web, map[string]string{"memory": "4096"})
		}),
		follow: func(p *person) { p.does(`Keep it`, func() { p.mustRun("keep web") }) },
	},
	{
		kind: attention.Overdue, when: "storage is away",
		cause: lasting(undo+3*time.Minute, func(s *site) {
			s.remove(web)
			s.Sim.EditStorage("local-lvm", func(st *pvesim.Storage) { st.Offline = true })
			s.repair = func() { s.Sim.EditStorage("local-lvm", func(st *pvesim.Storage) { st.Offline = false }) }
		}),
		follow: func(p *person) {
			p.does(`Remove the cause`, p.repair)
			p.meansToLose(web)
			p.pass(5 * time.Minute)
		},
	},
	{
		kind: attention.Leftover, when: "deleted", cause: leaveDisk,
		follow: func(p *person) {
			p.types(`writ request --class volume-delete .*? --reason leftover`)
			p.approves()
			p.meansToLose(web)
		},
	},
	{kind: attention.Leftover, when: "dismissed", cause: leaveDisk, follow: func(p *person) { p.types(`writ bin dismiss \S+`) }},
	{
		kind: attention.Unknown, when: "broken file of tokens",
		cause: func(s *site) {
			s.mustRun("token create robot --scope read")
			s.edit("tokens.yaml", "scopes", "scoops")
		},
		follow: func(p *person) {
			p.checks(`writ doctor`)
			p.does(`scoops`, func() { p.edit("tokens.yaml", "scoops", "scopes") })
		},
	},
	{
		kind: attention.Building, when: "slow database", database: true,
		cause: func(s *site) {
			ended := time.Now().Add(time.Minute)
			s.database().Change(func(f *storetest.Faulty) {
				f.OnRead = func(call storetest.ReadCall) (int, error) {
					if call.Method == "Subscribe" {
						s.pass(time.Until(ended))
					}
					return 0, nil
				}
			})
			s.mustRun("store rebuild-views stories")
			s.pass(time.Second)
		},
		follow: func(p *person) { p.waits(`Wait\.`, 2*time.Minute) },
	},
	{
		kind: attention.OrderEnds, when: "a year has passed",
		cause: func(s *site) {
			addTool(s)
			s.skip(350 * day)
		},
		follow: func(p *person) { p.types(`writ standing renew \w{8}`, approving) },
	},
	{
		kind: attention.Rehearsal, when: "new release",
		cause: lasting(2*time.Minute, func(s *site) { s.must(s.Sim.Upgrade("9.3")) }),
		follow: func(p *person) {
			stop := p.approveAll()
			defer stop()
			p.types(`sudo writ rehearse`, " --admin-password-file root")
		},
	},
	{
		kind: attention.Standby, when: "after a takeover", database: true,
		cause: func(s *site) {
			s.addStandby()
			s.skip(2 * time.Minute)
		},
		follow: func(p *person) {
			p.does(`the leader is two.*Send requests and approvals to the leader`, func() {
				p.T.Setenv(config.PathVariable, p.standby.Path("writ.yaml"))
			})
		},
	},
}
