package request_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/restore"
	"github.com/writ-pve/writ/domain/signedop"
)

var (
	guest105 = op.Guest{Type: op.QEMU, VMID: 105}
	tool     = request.Caller{Name: "ci@pve!tofu", HostUser: "ci@pve", Tool: true}
)

const spareDisk = "local-lvm:vm-105-disk-1"

func deleteVolume(id string) request.Spec {
	return request.Spec{Intent: op.Intent{Class: op.VolumeDelete, Target: op.Target{Node: "pve1", Volume: id}}, Reason: "no longer needed"}
}

// allowAtOnce adds the role urgent, which destroys guests without the recycle bin, and deletes their snapshots and volumes.
func (w *world) allowAtOnce() {
	w.policy.Roles["urgent"] = gate.Role{Holders: []string{"alice", "bob"}, Quorum: 2, MaxLifetime: "30d", Allow: []gate.Rule{
		{Classes: []op.Class{op.GuestDestroy, op.SnapshotDelete}, On: gate.On{VMIDs: []string{"100-199"}}},
		{Classes: []op.Class{op.VolumeDelete, op.StorageWipe}, On: gate.On{Storages: []string{"local-lvm"}}},
	}}
	w.enforce(w.service)
}

func (w *world) make(by request.Caller, a request.Spec) request.Request {
	w.t.Helper()
	r, err := w.desk.Make(w.t.Context(), by, a)
	if err != nil {
		w.t.Fatalf("make a request: %v", err)
	}
	return r
}

// signFile returns a writ of the role urgent that is valid from some time on.
func (w *world) signFile(in op.Intent, from time.Duration) job.Submission {
	w.t.Helper()
	in.Target.Node = "pve1"
	seen, err := w.host.Executors()[in.Class].Observe(w.t.Context(), host.Attempt{Intent: in})
	if err != nil {
		w.t.Fatal(err)
	}
	now := time.Now().UTC().Truncate(time.Second)
	doc := signedop.Document{
		Version: signedop.Version, Nonce: op.NonceOf(w.draw()), Audience: "lab/" + string(ledgerID),
		Class: in.Class, Target: in.Target, Params: in.Params,
		Expect: signedop.ExpectSeen(in, seen, false), Role: "urgent", RequestedBy: "carol",
		NotBefore: now.Add(from), ExpiresAt: now.Add(from + 20*aDay), Reason: "by file",
	}
	if from > 0 {
		doc.SignedAt = now
	}
	payload, err := doc.Encode()
	if err != nil {
		w.t.Fatal(err)
	}
	var sigs []signedop.GivenSignature
	for _, who := range []string{"alice", "bob"} {
		s := sign(w.t, request.Request{Document: payload}, signer(who))
		sigs = append(sigs, signedop.GivenSignature{KeyID: s.Key, Signature: s.Signature})
	}
	raw, err := signedop.Assemble(payload, sigs...)
	if err != nil {
		w.t.Fatal(err)
	}
	return job.Submission{Intent: in, Envelope: raw, SubmittedBy: "cron"}
}

func (w *world) run(sub job.Submission) job.Answer {
	a := w.engine.RunSignedJob(w.t.Context(), sub)
	if a.Outcome == job.InFlight {
		a = w.engine.Wait(w.t.Context(), a.Nonce)
	}
	return a
}

func TestKeepBarsEarlierFiles(t *testing.T) {
	deleteSnapshot := op.Intent{Class: op.SnapshotDelete, Target: op.Target{Guest: &guest105}, Params: op.Params{Snapshot: "daily"}}
	orders := map[string]struct {
		in   op.Intent
		from time.Duration
	}{
		"destroy":            {in: destroy(105).Intent},
		"post-dated destroy": {in: destroy(105).Intent, from: 2 * time.Hour},
		"delete a snapshot":  {in: deleteSnapshot},
		"delete a disk":      {in: deleteVolume(spareDisk).Intent},
		"delete a disk whose name doesn't show whose": {in: deleteVolume("local-lvm:pm-3fa9c2").Intent},
	}
	keeps := map[string]func(*world, request.Request){
		"withdrawn": func(w *world, r request.Request) { w.withdrawToKeep(r.Nonce) },
		"voided": func(w *world, r request.Request) {
			w.engine.Void(w.t.Context(), r.Nonce, op.No{By: "desk", Reason: "we need it"})
		},
		"started": func(w *world, _ request.Request) { w.startAndStop() },
	}
	for order, o := range orders {
		for how, keep := range keeps {
			t.Run(order+", "+how, func(t *testing.T) {
				inBinWorld(t, func(t *testing.T, w *world) {
					w.allowAtOnce()
					w.host.Change(105, func(g *op.Observed) { g.Snapshot = &op.SnapshotSeen{Name: "daily", Time: 1} })
					if o.in.Class != op.SnapshotDelete {
						w.host.Change(105, func(g *op.Observed) { g.Snapshot = nil })
					}
					file := w.signFile(o.in, o.from)
					w.host.Change(105, func(g *op.Observed) { g.Snapshot = nil })
					r := w.request()
					clocktest.Pass(time.Minute)
					keep(w, r)
					w.passHours(3)
					w.restart()
					if o.in.Class == op.SnapshotDelete {
						w.host.Change(105, func(g *op.Observed) { g.Snapshot = &op.SnapshotSeen{Name: "daily", Time: 1} })
					}
					if got := w.run(file); got.Outcome != job.Failed || !strings.Contains(got.Detail, "ordered before that") {
						t.Errorf("the earlier file: got %s: %s", got.Outcome, got.Detail)
					}
					w.wantState(bin.StateKept, "")
					if got := w.run(w.signFile(o.in, 0)); got.Outcome != job.Succeeded {
						t.Errorf("a later file: got %s: %s", got.Outcome, got.Detail)
					}
				})
			})
		}
	}
}

func TestRestoreRepeatsLostKeepOfVolume(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.allowAtOnce()
		in := deleteVolume(spareDisk).Intent
		earlier := w.signFile(in, 0)
		clocktest.Pass(time.Minute)
		trace := "writ@pve!k-" + bin.StreamOf(in.Target) + "-r2-0123456789abcdef"
		since, err := restore.Compare(t.Context(), w.memory, nil, nil, []string{trace})
		who := journal.Identity{Site: gate.Site{Agent: "lab"}, Instance: "restore"}
		if err := errors.Join(err, since.Record(t.Context(), w.memory, clocktest.Clock{}, who)); err != nil {
			t.Fatal(err)
		}
		w.restart()
		w.passHours(3)
		if got := w.run(earlier); got.Outcome != job.Failed || !strings.Contains(got.Detail, "it was kept") {
			t.Errorf("the earlier file: got %s: %s", got.Outcome, got.Detail)
		}
		if got := w.run(w.signFile(in, 0)); got.Outcome != job.Succeeded {
			t.Errorf("a later file: got %s: %s", got.Outcome, got.Detail)
		}
	})
}

func wipe() op.Intent {
	return op.Intent{Class: op.StorageWipe, Target: op.Target{Pool: &op.Pool{Kind: op.ZFS, Name: "local-lvm"}}}
}

func TestKeepBarsEveryEarlierWipe(t *testing.T) {
	for name, keep := range map[string]func(*world){
		"it still waits":           nil,
		"kept":                     (*world).keepGuest,
		"unprotected, not noticed": func(w *world) { w.host.Change(105, func(g *op.Observed) { g.Protection = false }) },
		"started, not noticed":     (*world).startAndStop,
		"running, without a task":  func(w *world) { w.host.Change(105, func(g *op.Observed) { g.Status = "running" }) },
	} {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(t *testing.T, w *world) {
				w.allowAtOnce()
				w.recycle()
				clocktest.Pass(time.Second) // a file of the same second counts as older than the wait
				earlier := w.signFile(wipe(), 0)
				if keep != nil {
					keep(w)
				}
				if got := w.run(earlier); (got.Outcome == job.Succeeded) != (keep == nil) ||
					(keep != nil && !strings.Contains(got.Detail, "was kept after")) {
					t.Errorf("the earlier wipe: got %s: %s", got.Outcome, got.Detail)
				}
				w.keepGuest()
				if got := w.run(w.signFile(wipe(), 0)); got.Outcome != job.Succeeded {
					t.Errorf("a later wipe: got %s: %s", got.Outcome, got.Detail)
				}
			})
		})
	}
}

func TestKeepFailsWhileAWipeIsAboutToLaunch(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.allowAtOnce()
		w.recycle()
		n := w.engine.RunSignedJob(t.Context(), w.signFile(wipe(), 0)).Nonce
		synctest.Wait()
		if _, err := w.desk.Keep(t.Context(), desk, guest105, ""); err == nil || !strings.Contains(err.Error(), "about to wipe") {
			t.Errorf("got %v, want the wipe as the reason", err)
		}
		w.engine.Wait(t.Context(), n)
		w.keepGuest()
	})
}

// The signer's clock was ahead, or an older version has post-dated the file. But its first attempt is on record.
func TestKeepBarsOpThatWasSubmittedBefore(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.allowAtOnce()
		r := w.request()
		file := w.signFile(destroy(105).Intent, 0)
		if got := w.run(file); got.Outcome != job.Failed {
			t.Fatalf("in the recycle bin: got %s", got.Outcome)
		}
		w.withdrawToKeep(r.Nonce)
		u, _ := signedop.Parse(file.Envelope)
		doc := u.UnverifiedDocument()
		doc.NotBefore = time.Now().Add(time.Hour)
		if keeps, err := w.guest().KeepsAfter(t.Context(), w.memory, doc); len(keeps) != 1 || err != nil {
			t.Errorf("got %v, %v; want it barred", keeps, err)
		}
	})
}

// People can also submit the document of a request as a writ, and the desk may not have withdrawn that request.
func TestKeepBarsEarlierRequestWithoutTheDesk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newLaterWorld(t)
		other, r := w.requestTwice()
		w.restart()
		w.building = true
		w.withdrawToKeep(r.Nonce)
		var sigs []signedop.GivenSignature
		for _, who := range []string{"alice", "bob"} {
			s := sign(t, other, signer(who))
			sigs = append(sigs, signedop.GivenSignature{KeyID: s.Key, Signature: s.Signature})
		}
		h := w.history(other.Nonce)
		raw, _ := h.Envelope(sigs...)
		if got := w.run(job.Submission{Intent: h.Order.Intent(), Envelope: raw}); !strings.Contains(got.Detail, "it was kept at") {
			t.Errorf("got %s: %s", got.Outcome, got.Detail)
		}
	})
}

func TestBarSurvivesLaterWaitsButSparesOtherGuests(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.allowAtOnce()
		kept := w.host.See(105)
		file := w.signFile(destroy(105).Intent, 0)
		w.withdrawToKeep(w.request().Nonce)
		w.recycle()
		w.passHours(51)
		w.wantState(bin.StateGone, "")
		if next := w.host.Make(105); bin.Covering(w.guest().Keeps, bin.IdentityOf(next)) != nil {
			t.Error("the keep covers the next guest with the number")
		}
		w.host.Change(105, func(g *op.Observed) { *g = kept }) // restored from a backup
		if got := w.run(file); !strings.Contains(got.Detail, "it was kept at") {
			t.Errorf("got %s: %s", got.Outcome, got.Detail)
		}
	})
}

func TestKeepFailsWhileAVolumeOfTheGuestIsDeleted(t *testing.T) {
	for _, volume := range []string{spareDisk, "local-lvm:pm-3fa9c2"} {
		inBinWorld(t, func(t *testing.T, w *world) {
			w.allowAtOnce()
			r := w.request()
			clocktest.Pass(time.Second) // a file of the same second counts as older than the wait
			w.host.Hold = make(chan struct{})
			a := w.engine.RunSignedJob(t.Context(), w.signFile(deleteVolume(volume).Intent, 0))
			synctest.Wait()
			_, err := w.desk.Keep(t.Context(), desk, guest105, "we need it")
			if no, ok := errors.AsType[*request.UnavailableError](err); !ok || !strings.Contains(no.Why, volume) {
				t.Errorf("got %v, want an error that names %s", err, volume)
			}
			close(w.host.Hold)
			w.engine.Wait(t.Context(), a.Nonce)
			w.reconcileUntilIdle()
			w.wantKept(r.Nonce, "we need it")
		})
	}
}

// The request to destroy the guest is lost, and people try to keep the guest before writ knows that.
func TestKeepDuringALostRequestStopsTheNextAttempt(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		r := w.recycle()
		w.host.DatedFences = true
		w.host.Lossy.Store(true)
		w.passHours(48)
		w.wantState(bin.StateDestroying, "")
		if _, err := w.desk.Keep(t.Context(), desk, guest105, "we need it"); err == nil {
			t.Error("it counts as kept while its request may still arrive")
		}
		w.host.Lossy.Store(false)
		w.passHours(6)
		w.wantKept(r.Nonce, "we need it")
	})
}

func TestToolsRetryChangesNothingUntilPeopleApprove(t *testing.T) {
	for name, crash := range map[string]bool{"served": false, "killed": true} {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(t *testing.T, w *world) {
				w.make(tool, destroy(105))
				if _, err := w.desk.Keep(t.Context(), desk, guest105, "production"); err != nil {
					t.Fatal(err)
				}
				again := w.make(tool, destroy(105))
				if crash {
					w.restart()
				}
				w.passHours(3)
				if w.wantState(bin.StateKept, "production"); w.host.See(105).Protection || again.KeptAt.IsZero() {
					t.Errorf("got %+v, and approvers read that it was kept at %s", w.host.See(105), again.KeptAt)
				}
				w.approveBoth(again)
				w.wantState(bin.StateWaiting, "")
			})
		})
	}
}

func TestWithdrawingAnyRequestOfAWaitKeepsTheGuest(t *testing.T) {
	for name, newWorld := range map[string]func(*testing.T) *world{"in the recycle bin": newBinWorld, "outside": newLaterWorld} {
		for which, i := range map[string]int{"the first": 0, "the second": 1, "the last": 2} {
			t.Run(name+", "+which, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := newWorld(t)
					var all []request.Request
					for days := range 3 {
						spec := destroy(105)
						spec.In = time.Duration(days+2) * aDay
						all = append(all, w.approveBoth(w.make(agent, spec)))
					}
					if all[2].Replaces != all[1].Nonce || w.history(all[1].Nonce).State != request.StateWithdrawn {
						t.Errorf("the last request replaces %q, and the one before is %s", all[2].Replaces, w.history(all[1].Nonce).State)
					}
					w.passHours(51) // the first day has passed
					w.withdrawToKeep(all[i].Nonce)
					w.passHours(54)
					w.wantKept(all[2].Nonce, "we need it")
					w.wantState(bin.StateKept, "we need it")
				})
			})
		}
	}
}

// A ledger that is restored from before such an event would carry the order out.
func TestOrdersThatAreTakenBackLeaveAnEntryOnTheHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newLaterWorld(t)
		w.requestIn(aDay)
		r := w.requestIn(2 * aDay)
		if want := []string{"guest-105@3"}; !slices.Equal(w.witnessed, want) {
			t.Errorf("postponed: got %q, want %q", w.witnessed, want)
		}
		w.host.SetUnreachable(errors.New("the host is away"))
		w.withdrawToKeep(r.Nonce)
		w.wantState(bin.StateKept, "we need it")
		w.restart()
		w.reconcileUntilIdle()
		w.host.SetUnreachable(nil)
		w.passHours(3)
		if want := []string{"guest-105@3", "guest-105@5"}; !slices.Equal(w.witnessed, want) {
			t.Errorf("withdrawn: got %q, want %q", w.witnessed, want)
		}
	})
}

func TestVolumeThatWaitsStaysIfItsOwnerIsUsed(t *testing.T) {
	for name, c := range map[string]struct {
		use func(*world)
		why string // empty: it is deleted
	}{
		"left alone":        {func(*world) {}, ""},
		"running all along": {func(w *world) { w.host.Change(105, func(g *op.Observed) { g.Status = "running" }) }, ""},
		"started":           {(*world).startAndStop, "the owner of " + spareDisk + " was started"},
		"changed": {
			func(w *world) { w.host.Change(105, func(g *op.Observed) { g.Config.Fingerprint = "scsi1" }) }, "its configuration has changed",
		},
		"replaced": {func(w *world) { w.host.Make(105) }, "its configuration has changed"},
		"kept":     {func(w *world) { w.withdrawToKeep(w.request().Nonce) }, "was kept after this was requested"},
	} {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(t *testing.T, w *world) {
				w.allowAtOnce()
				spec := deleteVolume(spareDisk)
				spec.In = aDay
				r := w.approveBoth(w.make(agent, spec))
				w.passHours(3)
				c.use(w)
				w.passHours(24)
				got, err := w.desk.Get(t.Context(), desk, r.Nonce)
				deleted := w.op(r.Nonce).State == op.StateSucceeded
				if err != nil || deleted != (c.why == "") || !strings.Contains(got.Why, c.why) {
					t.Errorf("got %s (%s), deleted: %t, %v", got.State, got.Why, deleted, err)
				}
			})
		})
	}
}

// The desk only notices these at its next look.
func TestKeepOnTheHostBarsOrdersBeforeItIsOnRecord(t *testing.T) {
	unprotect := func(w *world) { w.host.Change(105, func(g *op.Observed) { g.Protection = false }) }
	for name, c := range map[string]struct {
		undo  string
		keep  func(*world)
		order op.Intent
	}{
		"unprotected":               {"2d", unprotect, destroy(105).Intent},
		"unprotected, and its disk": {"2d", unprotect, deleteVolume(spareDisk).Intent},
		"started outside the bin":   {"", (*world).startAndStop, destroy(105).Intent},
	} {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(t *testing.T, w *world) {
				w.setUndo(c.undo)
				w.allowAtOnce()
				file, spec := w.signFile(c.order, 0), destroy(105)
				spec.In = aDay
				w.make(agent, spec)
				clocktest.Pass(time.Hour)
				c.keep(w)
				if got := w.run(file); !strings.Contains(got.Detail, "run writ keep 105") {
					t.Errorf("got %s: %s", got.Outcome, got.Detail)
				}
				w.keepGuest()
				clocktest.Pass(time.Minute)
				if got := w.run(w.signFile(c.order, 0)); got.Outcome != job.Succeeded {
					t.Errorf("ordered again: got %s: %s", got.Outcome, got.Detail)
				}
			})
		})
	}
}

func TestStartBarsOrdersOnVolumesAndOnGuestsThatStillRun(t *testing.T) {
	for name, spec := range map[string]request.Spec{"a volume": deleteVolume(spareDisk), "a running guest": destroy(105)} {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(t *testing.T, w *world) {
				w.setUndo("")
				w.allowAtOnce()
				file := w.signFile(spec.Intent, 0)
				w.host.Change(105, func(g *op.Observed) { g.Status = "running" })
				w.host.Losses.Obstacles = op.Obstacles{op.Obstaclef(op.FieldStatus, "the guest is running")}
				spec.In = 5 * aDay
				r := w.make(agent, spec)
				w.passHours(30)
				w.startAndStop()
				w.host.Change(105, func(g *op.Observed) { g.Status = "stopped" })
				if got := w.run(file); !strings.Contains(got.Detail, "which keeps it") {
					t.Errorf("got %s: %s", got.Outcome, got.Detail)
				}
				w.reconcileUntilIdle()
				w.reconcileUntilIdle()
				w.wantKept(r.Nonce, "was started")
			})
		})
	}
}

func TestWithdrawingARequestOfAnEarlierWaitBarsFiles(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.allowAtOnce()
		first := w.request()
		w.startAndStop()
		w.passHours(3)
		w.request()
		clocktest.Pass(time.Minute)
		w.startAndStop()
		w.passHours(3)
		w.wantState(bin.StateKept, "")
		file := w.signFile(destroy(105).Intent, 0)
		clocktest.Pass(time.Minute)
		if _, err := w.desk.Withdraw(t.Context(), agent, first.Nonce, "we need it"); err != nil {
			t.Fatal(err)
		}
		if got := w.run(file); !strings.Contains(got.Detail, "it was kept at") || !w.host.See(105).Found {
			t.Errorf("got %s: %s", got.Outcome, got.Detail)
		}
	})
}

func TestAVoidKeepsAGuestWhoseStreamLacksTheRequest(t *testing.T) {
	for name, prepare := range map[string]func(*world) request.Spec{
		"a delay": func(w *world) request.Spec {
			w.setUndo("")
			w.allowAtOnce()
			spec := destroy(105)
			spec.In = aDay
			return spec
		},
		"the recycle bin, after a keep": func(w *world) request.Spec {
			w.allowAtOnce()
			w.withdrawToKeep(w.request().Nonce)
			w.passHours(3)
			return destroy(105)
		},
	} {
		play := func(t *testing.T, void func(*world, request.Request) job.Answer) {
			t.Helper()
			inBinWorld(t, func(t *testing.T, w *world) {
				spec := prepare(w)
				file := w.signFile(destroy(105).Intent, 0)
				clocktest.Pass(time.Minute)
				w.store.Change(func(f *storetest.Faulty) {
					f.OnAppend = func(c storetest.AppendCall) (none storetest.Fault) {
						if strings.HasPrefix(string(c.Stream), bin.StreamPrefix) {
							return storetest.Lost
						}
						return none
					}
				})
				r := w.make(agent, spec)
				w.store.Change(func(f *storetest.Faulty) { f.OnAppend = nil })
				if w.guest().Request == r.Nonce {
					t.Fatal("the guest's stream already has the request")
				}
				if got := void(w, r); got.Outcome != job.Voided {
					t.Fatalf("the void's outcome is %s: %s", got.Outcome, got.Detail)
				}
				w.passHours(3)
				if got := w.run(file); !strings.Contains(got.Detail, "it was kept at") || !w.host.See(105).Found {
					t.Errorf("got %s: %s", got.Outcome, got.Detail)
				}
			})
		}
		t.Run(name, func(t *testing.T) {
			play(t, func(w *world, r request.Request) job.Answer {
				return w.desk.Void(w.t.Context(), r.Nonce, op.No{By: "desk", Reason: "we need it"})
			})
		})
		t.Run(name+", and an approval ends the request first", func(t *testing.T) {
			play(t, func(w *world, r request.Request) job.Answer {
				a := w.engine.Void(w.t.Context(), r.Nonce, op.No{By: "desk", Reason: "we need it"})
				_, _ = w.desk.Approve(w.t.Context(), desk, r.Nonce, sign(w.t, r, signer("alice"))) // it comes too late
				return a
			})
		})
	}
}
