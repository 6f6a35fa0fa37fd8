//go:build slow || long

package commands_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/record"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections/audit/period"
)

// An audience is an office with what its subscribers and recipients have received.
type audience struct {
	office

	live, replay, hooks, collected *recording
	report                         *period.Report
	accounts                       map[op.Nonce][]account
}

// A placed order is a way that was taken.
type placed struct {
	way

	nonce op.Nonce
}

func (p placed) hasRun() bool { return p.word == "succeeded" || p.word == "failed" }

// finders returns the names that find the order in lists. A request that has expired never had an op, so no list of ops has it.
func (p placed) finders() []string {
	if p.word == "expired" {
		return nil
	}
	return strings.Fields(p.requester + " " + p.involved)
}

// hasReason reports whether a reader has the order's reason.
func (p placed) hasReason(got string) bool {
	return strings.Contains(got, cmp.Or(p.reason, ticket(p.vmid)))
}

// readers return what they get wrong about an order.
var readers = map[string]func(audience, placed) (faults []string){
	"live stream": func(a audience, p placed) []string { return checkStream(a, p, a.live) },
	"replay":      func(a audience, p placed) []string { return checkStream(a, p, a.replay) },
	"collector":   checkCollector,
	"status":      checkStatus,
	"webhook":     checkWebhook,
	"report":      checkReport,
	"filters":     checkFilters,
	"terminal":    checkTerminal,
	"page":        checkPage,
}

func TestReadersAgreeOnWhoAskedForWhatAndWhy(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		a := audience{office: newOffice(t)}
		a.addCallers()
		a.hooks = a.addRecipient(config.Notify{
			Name: "hook", Type: "webhook", SecretFile: writtest.File(t, "secret", "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"),
		})
		a.collected = a.addRecipient(config.Notify{Name: "lake", Type: "http-json"})
		a.Start()
		a.live = a.subscribe("")

		var all []placed
		for _, w := range ways {
			a.addGuests(w.vmid)
			all = append(all, placed{w, w.order(a.office, w.vmid)})
			clocktest.Pass(time.Minute)
		}
		a.replay = a.subscribe("")
		a.report = reportOf(a.World)
		a.accounts = a.readOnPage(all)

		for _, p := range all {
			for name, check := range readers {
				for _, fault := range check(a, p) {
					t.Errorf("%s, %s: %s", p.name, name, fault)
				}
			}
		}
		a.WantSound()
	})
}

// addRecipient records the bodies that a recipient gets, one in each line.
func (o office) addRecipient(n config.Notify) *recording {
	received := new(recording)
	server := bubbletest.Serve(o.T, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // a truncated body fails the test when it is decoded
		fmt.Fprintln(received, strings.TrimSpace(string(body)))
	}))
	n.URLFile = writtest.File(o.T, n.Name, server.URL)
	o.Conf.Notify = append(o.Conf.Notify, n)
	return received
}

// decodeLines decodes the JSON in the lines that begin with a prefix.
func decodeLines[T any](t *testing.T, r *recording, prefix string) (all []T) {
	t.Helper()
	for line := range strings.Lines(r.String()) {
		if text, found := strings.CutPrefix(line, prefix); found {
			var v T
			sitetest.NoError(t, json.Unmarshal([]byte(text), &v))
			all = append(all, v)
		}
	}
	return all
}

func checkStream(a audience, p placed, stream *recording) (faults []string) {
	attempts := slices.DeleteFunc(decodeLines[record.LedgerEvent](a.T, stream, "data: "), func(e record.LedgerEvent) bool {
		return e.Type != op.TypeStarted || e.Stream != p.nonce.Stream()
	})
	if p.hasRun() && len(attempts) == 0 {
		return []string{"it has no OpStarted"}
	}

	for _, e := range attempts {
		var started op.Started
		var doc signedop.Document
		sitetest.NoError(a.T, op.Unmarshal(e.Data, &started))
		switch {
		case started.Keyless && e.Document == nil:
		case op.Unmarshal(e.Document, &doc) != nil, op.DigestOf(e.Document) != started.PayloadSHA256,
			doc.RequestedBy != p.requester, !p.hasReason(doc.Reason):
			faults = append(faults, fmt.Sprintf("the document is %q", e.Document))
		}
	}
	return faults
}

func checkCollector(a audience, p placed) (faults []string) {
	events := slices.DeleteFunc(slices.Concat(decodeLines[[]notice.Event](a.T, a.collected, "")...), func(e notice.Event) bool {
		return (e.Type != op.TypeStarted && e.Type != request.TypeMade) || !strings.HasPrefix(string(p.nonce), e.Nonce)
	})
	if len(events) == 0 {
		return []string{"it has neither OpStarted nor RequestMade"}
	}

	for _, e := range events {
		if e.RequestedBy != p.requester || (p.requester != "" && !p.hasReason(e.Reason)) {
			faults = append(faults, fmt.Sprintf("%s is requested by %q, for the reason %q", e.Type, e.RequestedBy, e.Reason))
		}
	}
	return faults
}

func (p placed) compare(s *request.Status) (faults []string) {
	if s.Word() != p.word || s.RequestedBy != cmp.Or(p.requester, p.who) || strings.Join(s.SettledBy, " ") != p.settledBy {
		return []string{fmt.Sprintf("it is %s, requested by %q, and settled by %q", s.Word(), s.RequestedBy, s.SettledBy)}
	}
	if s.SubmittedBy != p.submitter {
		return []string{fmt.Sprintf("it is submitted by %q", s.SubmittedBy)}
	}
	return nil
}

func checkStatus(a audience, p placed) []string {
	faults := p.compare(new(get[requests.Order](a.World, "/v1/orders/"+string(p.nonce)).Status))
	for _, listed := range get[ops.OpList](a.World, "/v1/ops?id="+string(p.nonce)).Ops { // a view stores these statuses
		faults = append(faults, p.compare(listed.Status)...)
	}
	return faults
}

// checkWebhook compares the notice about an order's outcome. Not every outcome has one.
func checkWebhook(a audience, p placed) []string {
	for _, hook := range slices.Backward(decodeLines[notice.Webhook](a.T, a.hooks, "")) {
		if s := hook.Data.Status; hook.Data.Nonce == p.nonce && s.Word() == p.word {
			return p.compare(s)
		}
	}
	if p.settledBy != "" {
		return []string{"no notice tells of its end"}
	}
	return nil
}

// checkReport compares the auditor's row of a signed op that has run.
func checkReport(a audience, p placed) []string {
	if !p.hasRun() || p.requester == "" {
		return nil
	}
	i := slices.IndexFunc(a.report.Operations, func(o *period.Operation) bool { return strings.HasPrefix(o.Nonce, string(p.nonce[:8])) })
	if i < 0 {
		return []string{"it has no row"}
	}
	if o := a.report.Operations[i]; o.Requester != p.requester || !p.hasReason(o.Reason) || !slices.Equal(o.Approvers, []string{"bob"}) {
		return []string{fmt.Sprintf("it is requested by %q for the reason %q, and approved by %q", o.Requester, o.Reason, o.Approvers)}
	}
	return nil
}

// row returns the filter for the op that stands for an order in lists.
func (p placed) row() string {
	if p.word == "waiting" {
		return fmt.Sprint("class=guest-set-aside&vmid=", p.vmid)
	}
	return "id=" + string(p.nonce)
}

// checkFilters asks for every name of every way, so it also finds a list that blames the wrong person.
func checkFilters(a audience, p placed) (faults []string) {
	var names []string
	for _, w := range ways {
		names = append(names, strings.Fields(w.requester+" "+w.involved)...)
	}
	slices.Sort(names)

	involved := p.finders()
	for _, name := range slices.Compact(names) {
		query := p.row() + "&person=" + url.QueryEscape(name)
		inOps := len(get[ops.OpList](a.World, "/v1/ops?"+query).Ops) > 0
		inChanges := len(get[ops.Activity](a.World, "/v1/activity?"+query).Items) > 0
		if want := slices.Contains(involved, name); inOps != want || inChanges != want {
			faults = append(faults, fmt.Sprintf("%s finds it among ops: %t, among changes: %t; want %t", name, inOps, inChanges, want))
		}
	}

	for _, name := range involved {
		if len(get[ops.OpList](a.World, "/v1/ops?"+p.row()+"&search="+url.QueryEscape(name)).Ops) == 0 {
			faults = append(faults, "a search for "+name+" misses it")
		}
		if name != "bob" && len(get[ops.OpList](a.World, "/v1/ops?"+p.row()+"&signer="+url.QueryEscape(name)).Ops) > 0 {
			faults = append(faults, name+" counts as its signer")
		}
	}
	return faults
}

func checkTerminal(a audience, p placed) (faults []string) {
	want := func(pattern string, args ...string) {
		_, said := writtest.Run(a.T, commands, append(args, "--url", a.Service.URL)...)
		if !regexp.MustCompile(pattern).MatchString(said) {
			faults = append(faults, fmt.Sprintf("writ %s doesn't match %q:\n%s", strings.Join(args, " "), pattern, said))
		}
	}
	guest, id := fmt.Sprint(p.vmid), string(p.nonce)

	who := regexp.QuoteMeta(cmp.Or(p.who, p.requester))
	for _, name := range p.finders() {
		want(`UTC +`+who+`  .* of qemu `+guest, "changes", "--guest", guest, "--person", name)
	}
	if p.requester != "" {
		want(regexp.QuoteMeta(cmp.Or(p.reason, ticket(p.vmid)))+`.*", requested by `+regexp.QuoteMeta(p.requester)+",", "audit", "why", id)
	}
	if p.settledBy != "" {
		want(p.word+", settled by "+p.settledBy, "status", id)
		want(", settled by "+p.settledBy, "changes", "--guest", guest)
		want(", settled by "+p.settledBy, "ops", "--guest", guest)
	}
	return faults
}

func TestApproverFindsARemovalThatWaits(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		o := newOffice(t)
		o.Start()
		o.addGuests(200)
		o.approve(o.askToDestroy(200).Nonce)

		run(o.World, "changes --person bob --guest 200", 0, "app-200")
	})
}

func TestCollectorsGetTheTermsOfAStandingOrder(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		o := newOffice(t)
		upTo := o.Collect()
		o.Start()
		o.Allow(signedop.On{VMIDs: []string{"100-150"}}, signedop.Only{}, 5, op.GuestDestroy)

		all := upTo("StandingMade")
		e := all[len(all)-1]
		hasTerms := strings.Contains(e.Terms, "may destroy") && strings.Contains(e.Terms, "150")
		if !hasTerms || e.Client != unnamedTool || e.RequestedBy != "alice" || e.Reason != "CI" || e.User != "laptop" {
			t.Errorf("got %+v", e)
		}
	})
}

func TestChangesOfAGuestIncludeItsDisksAndBackups(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		o := newOffice(t)
		o.Start()
		o.addGuests(110)
		backup, err := o.Sim.AddBackup(110, "local")
		sitetest.NoError(t, err)
		o.approve(o.askToDestroy(110).Nonce)
		clocktest.Pass(time.Minute)
		disk := pvesim.Volume{VolID: "local-lvm:vm-110-disk-7", Node: "pve1", VMID: 110, Content: "images", Format: "raw", Size: 1 << 30}
		sitetest.NoError(t, o.Sim.AddVolume(disk))

		for class, volume := range map[op.Class]string{op.BackupDelete: backup.VolID, op.VolumeDelete: disk.VolID} {
			o.Sign(o.ask(alicesLaptop, request.Spec{Intent: op.Intent{Class: class, Target: op.Target{Node: "pve1", Volume: volume}}}))
			clocktest.Pass(time.Minute)

			for _, guest := range []string{"110", "app-110"} {
				run(o.World, "changes --guest "+guest, 0, string(class)+" of ")
				run(o.World, "changes --signer bob --state succeeded --guest "+guest, 0, volume)
				run(o.World, fmt.Sprintf("ops --class %s --guest %s", class, guest), 0, "No matching op.")
			}
			run(o.World, "changes --guest 105 --class "+string(class), 0, "No matching change.")
		}
	})
}

func TestAuditWhyNamesThePolicysFile(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		o := newOffice(t)
		o.Start()
		o.addGuests(110)
		n := o.loseTask(110)
		o.settle(n, signedop.VerdictSucceeded, op.EffectDone)

		sitetest.NoError(t, config.KeepPolicy(o.Conf.Policy.Path))
		saved, err := config.KeptPolicies(o.Conf.Policy.Path)
		sitetest.NoError(t, err)
		digest := strings.TrimSuffix(saved[0][strings.LastIndex(saved[0], "-")+1:], ".yaml")

		said := want(t, 0, "", "audit", "why", string(n), "--url", o.Service.URL)
		if named := strings.Count(said, "policy 1 (file digest "+digest+")"); named != 4 || named != strings.Count(said, "policy 1") {
			t.Errorf("want the digest %s at the approval, the claim, the launch and the settlement:\n%s", digest, said)
		}
	})
}

func TestAuditWhyWarnsBeforeAnUnsoundStory(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		o := newOffice(t)
		o.Start()
		n := o.approve(o.askToDestroy(105).Nonce)
		clocktest.Pass(time.Minute)
		export := filepath.Join(t.TempDir(), "export")
		want(t, 0, "", "audit", "export", "--out", export, "--url", o.Service.URL)
		if said := want(t, 0, "", "audit", "why", string(n), "--export", export); strings.Contains(said, "Warning") {
			t.Errorf("a sound export causes a warning:\n%s", said)
		}

		renameApprover(t, export)
		for _, given := range []string{"105", string(n)} {
			said := want(t, console.ExitUnsound, "eve", "audit", "why", given, "--export", export)
			if !strings.HasPrefix(said, "Warning: the record is NOT SOUND") {
				t.Errorf("%s: want the warning first:\n%s", given, said)
			}
		}
	})
}

// renameApprover edits an export, so that eve seems to have given bob's approval.
func renameApprover(t *testing.T, export string) {
	t.Helper()
	text, err := os.ReadFile(export)
	sitetest.NoError(t, err)

	edited := regexp.MustCompile(`"data":"[^"]*"`).ReplaceAllFunc(text, func(field []byte) []byte {
		var data []byte
		sitetest.NoError(t, json.Unmarshal(field[len(`"data":`):], &data))
		quoted, err := json.Marshal([]byte(strings.ReplaceAll(string(data), `"person":"bob"`, `"person":"eve"`)))
		sitetest.NoError(t, err)
		return append([]byte(`"data":`), quoted...)
	})
	sitetest.NoError(t, os.WriteFile(export, edited, 0o600))
}
