//go:build slow || long

package browser

import (
	"regexp"
	"slices"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// The guest's backup is deleted after the request. Whichever read of the host then fails or hangs, the page doesn't promise it.
func TestPageShowsNoGuess(t *testing.T) {
	s := startSite(t, emptyPolicy, "bob")
	bob := s.signsIn("bob")
	s.enforce(people(bob.enrols()) + `roles:
  operator:
    holders: [bob]
    quorum: 1
    max_lifetime: 24h
    allow: [{classes: [guest-destroy, restore-overwrite], on: {vmids: [100-199]}}]
`)

	for i, class := range []op.Class{op.GuestDestroy, op.RestoreOverwrite} {
		s.part(string(class), func(*testing.T) {
			nonce := s.requestAndDropBackup(class, 110+i)
			s.showsUnknownWithoutHost(bob, nonce)
			s.failEachRead(bob, nonce, class)

			for _, hangs := range []string{"/v1/guests/", "/v1/plan"} {
				bob.meets(`return path.startsWith('` + hangs + `') ? new Promise(() => {}) : real(path, options)`)
				bob.opensViews("you", "request/"+nonce)
				bob.sees("Backup Looking…", "Approve:", "Decline")
			}
			bob.meetsNothing()
		})
	}
}

func (s *site) requestAndDropBackup(class op.Class, vmid int) (nonce string) {
	s.addVM(vmid, "web")
	backup, err := s.Sim.AddBackup(vmid, "local")
	s.must(err)

	in := op.Intent{Class: class, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: vmid}}}
	if class == op.RestoreOverwrite {
		in.Params.Archive = backup.VolID
	}
	r, err := s.Service.Desk.Make(s.T.Context(), request.Caller{Name: "alice"}, request.Spec{Intent: in, Reason: "test"})
	s.must(err)

	s.Sim.DropVolume("pve1", backup.VolID)
	return string(r.Nonce)
}

func (s *site) failReads(path string) *cluster.InjectedFault {
	fault, err := s.Sim.Inject(cluster.Fault{Kind: cluster.FaultAnswer, Method: "GET", Path: path, Status: 500, Times: -1})
	s.must(err)
	return fault
}

func (s *site) showsUnknownWithoutHost(p *person, nonce string) {
	fault := s.failReads("/nodes/**")
	defer fault.Remove()

	p.opensViews("request/" + nonce)
	p.sees("Backup Unknown", "Guest Unknown", "may run as soon as people sign", "Approve:", "Decline")
	p.seesNo("can’t run", "nothing runs")

	p.opensViews("together/" + nonce)
	p.sees("Backups weren’t checked again", "may run as soon as people sign", "Approve it")
	p.seesNo("can’t run")
}

func (s *site) failEachRead(p *person, nonce string, class op.Class) {
	untrue, needed := `Backup\s+(Yes|Verified)|Guest\s+Running`, `can’t run now|has changed|may run as soon`
	if class == op.GuestDestroy {
		untrue, needed = untrue+`|can’t run|nothing runs`, `no backup|Backup\s+Unknown`
	}
	review := func(failing string) {
		p.opensViews("you", "request/"+nonce)
		p.until("has the host's answers", `() => !document.body.innerText.includes('Looking…')`)

		said := p.reads()
		if regexp.MustCompile(untrue).MatchString(said) || !regexp.MustCompile(needed).MatchString(said) {
			s.T.Errorf("while %s fails, the page says:\n%s", failing, said)
		}
		p.sees("Approve:", "Decline")
	}

	reads := s.PathsRead(func() { review("nothing") })
	if !slices.Contains(reads, "/nodes/pve1/storage/local/content") {
		s.T.Fatalf("the backups weren't read: %q", reads)
	}
	if class == op.RestoreOverwrite {
		p.sees("Backup Missing")
	}

	for _, path := range reads {
		fault := s.failReads(path)
		review(path)
		fault.Remove()
	}
}
