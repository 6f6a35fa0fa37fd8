//go:build slow || long

package installations

import (
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/esdb"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/instances"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

const (
	lease = 30 * time.Second
	// spreading is how long a revocation or a report may take to reach the other instances.
	spreading = 10 * time.Second
	asAdmin   = " --yes --admin-password-file " + servicetest.RootPasswordFile
)

// executeAt runs a command on an instance's machine.
func (w *world) executeAt(in *instance, command string, args ...string) answer {
	before := w.at
	defer func() { w.at = before }()
	w.at = in
	return w.execute(alice, command, args...)
}

// wantAt runs a command on an instance's machine, and checks its success and its output.
func (w *world) wantAt(in *instance, command string, ok bool, says ...string) answer {
	w.T.Helper()
	a := w.executeAt(in, command)
	said := strings.Join(strings.Fields(a.text), " ")
	if a.ok() != ok || slices.ContainsFunc(says, func(part string) bool { return !strings.Contains(said, part) }) {
		w.T.Fatalf("writ %s at %s: got exit code %d and:\n%s\nwant success %t and %q", command, in.name, a.code, a.text, ok, says)
	}
	return a
}

// statusOfGet returns the HTTP status of a call. The token may be empty.
func (w *world) statusOfGet(in *instance, path, token string) int {
	r, err := http.NewRequestWithContext(w.T.Context(), http.MethodGet, in.Service.URL+path, nil)
	w.must(err)
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := http.DefaultTransport.RoundTrip(r)
	w.must(err)
	defer resp.Body.Close()
	return resp.StatusCode
}

// wantLeader checks which of the running instances a load balancer would choose.
func (w *world) wantLeader(want ...string) {
	w.T.Helper()
	var got []string
	for _, in := range w.instances {
		if in.Service != nil && w.statusOfGet(in, "/leaderz", "") == http.StatusOK {
			got = append(got, in.name)
		}
	}
	if !slices.Equal(got, want) {
		w.T.Fatalf("/leaderz succeeds at %q, want %q", got, want)
	}
}

// restartPair starts instance one as the leader, and two as its standby. prepare runs while both are off.
func (w *world) restartPair(prepare func(one, two *instance)) (one, two *instance) {
	w.stopAll()
	one, two = w.instances[0], w.instances[1]
	prepare(one, two)
	w.at = one
	for _, in := range []*instance{one, two} {
		w.start(in)
		clocktest.Pass(spreading)
	}
	return one, two
}

func (w *world) pair() (one, two *instance) { return w.restartPair(func(_, _ *instance) {}) }

// shareToken creates a token at the leader, and copies the file to the standby.
func (w *world) shareToken(name string, flags ...string) string {
	var made struct{ Token string }
	w.ask(&made, "token create --scope read "+name, flags...)
	w.copyToStandby("tokens.yaml")
	clocktest.Pass(spreading)
	return made.Token
}

func (w *world) wantToken(in *instance, token string, want int) {
	w.T.Helper()
	if got := w.statusOfGet(in, "/v1/policy", token); got != want {
		w.T.Fatalf("instance %s answers the token with %d, want %d", in.name, got, want)
	}
}

func TestRevokedTokenEndsAtEveryInstance(t *testing.T) {
	inOwnProcess(t, 2, func(w *world) {
		one, two := w.pair()
		first := w.shareToken("ci")
		w.wantToken(one, first, http.StatusOK)

		w.wantAt(two, "token revoke ci", true)
		clocktest.Pass(spreading)
		w.wantToken(one, first, http.StatusUnauthorized)
		w.wantAt(one, "status", true)

		// The caller is created again where the file still has it, and revoked while the standby is off.
		second := w.shareToken("ci")
		w.wantToken(two, second, http.StatusOK)
		w.stop(two, grace)
		w.wantAt(one, "token revoke ci", true)
		w.start(two)
		w.wantToken(two, second, http.StatusUnauthorized)

		// The standby can't read its file.
		third := w.shareToken("ci")
		w.write(two.Path("tokens.yaml"), "tokens: [")
		clocktest.Pass(spreading)
		w.wantToken(two, third, http.StatusOK)
		w.wantAt(one, "token revoke ci", true)
		clocktest.Pass(spreading)
		w.wantToken(two, third, http.StatusUnauthorized)

		w.wantAt(one, "audit verify", true, "SOUND")
	})
}

func TestReplacedSecretEndsAtEveryInstance(t *testing.T) {
	inOwnProcess(t, 2, func(w *world) {
		one, two := w.pair()
		old := w.shareToken("ci", "--expires", "30d")
		entryOf := func() config.TokenEntry {
			file, err := config.ReadTokens(one.Path("tokens.yaml"))
			w.must(err)
			return file.Tokens[slices.IndexFunc(file.Tokens, func(e config.TokenEntry) bool { return e.Name == "ci" })]
		}
		before := entryOf()

		var made struct {
			Token    string
			Warnings []string
		}
		w.ask(&made, "token create ci --replace --expires 90d")
		if said := strings.Join(made.Warnings, " "); !strings.Contains(said, "copy") {
			w.T.Errorf("got the warnings %q", made.Warnings)
		}
		if after := entryOf(); !after.Created.Equal(before.Created) || !after.Expires.After(before.Expires) { // passkeys depend on Created
			w.T.Errorf("%+v has become %+v", before, after)
		}

		clocktest.Pass(spreading)
		w.wantToken(one, old, http.StatusUnauthorized)
		w.wantToken(two, old, http.StatusUnauthorized)
		w.wantToken(one, made.Token, http.StatusOK)
		w.wantAt(one, "status", false, "Instance two has other tokens")

		w.copyToStandby("tokens.yaml")
		clocktest.Pass(spreading)
		w.wantToken(two, old, http.StatusUnauthorized)
		w.wantToken(two, made.Token, http.StatusOK)
		w.wantAt(one, "status", true)
	})
}

func TestNoCopyRevivesReplacedSecret(t *testing.T) {
	inOwnProcess(t, 2, func(w *world) {
		one, two := w.pair()
		secrets := []string{w.shareToken("ci")}
		files := []string{w.read(one.Path("tokens.yaml"))}

		// The standby's file never has the second secret.
		for _, in := range []*instance{one, two} {
			var made struct{ Token string }
			w.at = in
			w.ask(&made, "token create ci --replace")
			secrets, files = append(secrets, made.Token), append(files, w.read(in.Path("tokens.yaml")))
		}

		for i, want := range []int{http.StatusUnauthorized, http.StatusUnauthorized, http.StatusOK} {
			for _, in := range []*instance{one, two} {
				w.write(in.Path("tokens.yaml"), files[i])
				clocktest.Pass(spreading)
				w.wantToken(in, secrets[i], want)
			}
		}
		w.wantAt(one, "audit verify", true, "SOUND")
	})
}

func TestReplacementWithoutDatabaseSaysHowToEndOldSecret(t *testing.T) {
	inOwnProcess(t, 2, func(w *world) {
		one, two := w.pair()
		old := w.shareToken("ci")

		open := ledger.OpenDatabase
		ledger.OpenDatabase = func(context.Context, esdb.Options) (ledger.Database, error) { return nil, errors.New("down") }
		w.wantAt(one, "token create ci --replace", true, "other instances still accept it", "Another --replace here doesn't end it",
			"writ token revoke ci")
		ledger.OpenDatabase = open

		// This machine has forgotten the first secret.
		w.wantAt(one, "token create ci --replace", true)
		clocktest.Pass(spreading)
		w.wantToken(one, old, http.StatusUnauthorized)
		w.wantToken(two, old, http.StatusOK)

		w.wantAt(one, "token revoke ci", true)
		clocktest.Pass(spreading)
		w.wantToken(two, old, http.StatusUnauthorized)
	})
}

func TestStandbyWithWrongClockCountsAsBroken(t *testing.T) {
	inOwnProcess(t, 2, func(w *world) {
		one, _ := w.pair()
		w.wantAt(one, "status", true)

		// The instances share the bubble's clock, so the host's is the one that moves.
		w.must(w.Sim.Node("pve1", pvesim.NodeControl{Skew: new(time.Hour)}))
		clocktest.Pass(time.Minute + spreading)
		w.wantAt(one, "status", false, "Instance two can't take over, because its clock")

		w.must(w.Sim.Node("pve1", pvesim.NodeControl{Skew: new(time.Duration(0))}))
		clocktest.Pass(10 * time.Minute)
		w.wantAt(one, "status", true)
	})
}

func TestRemovedClientEndsAtEveryInstance(t *testing.T) {
	inOwnProcess(t, 2, func(w *world) {
		one, two := w.pair()
		w.mustRun("gateway client remove", tool)
		add := func() string {
			client, secret := config.NewGatewayToken(tool, toolToken, toolSecret, time.Now())
			w.must(one.Conf.ChangeGatewayClients(func(f *config.GatewayClients) error {
				f.Clients = append(f.Clients, client)
				return nil
			}))
			w.copyToStandby("gateway-clients.yaml")
			return secret
		}
		works := func(secret string) bool {
			r, err := http.NewRequestWithContext(w.T.Context(), http.MethodGet, two.Gateway+"/api2/json/version", nil)
			w.must(err)
			r.Header.Set("Authorization", "PVEAPIToken="+toolToken+"="+secret)
			return strings.HasPrefix(two.Send(r).Status, "200")
		}

		secret := add()
		if !works(secret) {
			w.T.Fatal("the standby refuses a new client")
		}
		w.wantAt(one, "gateway client remove "+tool, true)
		clocktest.Pass(spreading)
		if works(secret) {
			w.T.Error("the standby accepts a removed client")
		}
		w.wantAt(one, "status", true)

		add()
		w.mustRun("gateway client remove", tool)
		bubbletest.Tick()
		secret = add()
		clocktest.Pass(spreading)
		if !works(secret) {
			w.T.Error("the standby refuses a client that was added again within a second")
		}
	})
}

func TestPeopleRemoveAtStandbyNamesLeaderAndRevokesTokens(t *testing.T) {
	inOwnProcess(t, 2, func(w *world) {
		one, two := w.pair()
		w.mustRun("people add-key --yes", ben, w.keys[ben]+".pub")
		w.copyToStandby(policyName)
		token := w.shareToken("bot", "--owner", ben)
		w.wantToken(one, token, http.StatusOK)

		a := w.wantAt(two, "people remove ben --yes", false, "NOT in force, because the leader is one")
		if !strings.HasPrefix(a.text, "Warning: the leader is one") {
			w.T.Errorf("the command doesn't name the leader first: %s", a.text)
		}
		clocktest.Pass(spreading)
		w.wantToken(one, token, http.StatusUnauthorized)
	})
}

func TestRevocationWithoutDatabaseSaysHowToFinish(t *testing.T) {
	inOwnProcess(t, 2, func(w *world) {
		one, two := w.pair()
		token := w.shareToken("ci")

		open := ledger.OpenDatabase
		ledger.OpenDatabase = func(context.Context, esdb.Options) (ledger.Database, error) { return nil, errors.New("down") }
		w.wantAt(one, "token revoke ci", true, "other instances don't have it yet", "copy", "tokens.yaml")
		w.wantAt(one, "gateway client remove --json "+tool, true, `"warnings"`, "other instances don't have it yet")
		ledger.OpenDatabase = open

		clocktest.Pass(spreading)
		w.wantToken(one, token, http.StatusUnauthorized)
		w.wantAt(one, "status", false, "Instance two has other tokens")

		w.wantAt(two, "token revoke ci", true)
		w.wantAt(two, "gateway client remove "+tool, true)
		clocktest.Pass(spreading)
		if a := w.executeAt(one, "status"); strings.Contains(a.text, "Instance two") {
			w.T.Errorf("the instances still differ: %s", a.text)
		}
	})
}

func TestEmbeddedLedgerGainsNoEventAboutInstances(t *testing.T) {
	inOwnProcess(t, 1, func(w *world) {
		w.mustRun("gateway client remove", tool)
		w.stopAll()
		w.startAll()
		w.wantLeader("one")
		if _, err := w.at.Service.Store.Head(w.T.Context(), op.InstancesStream); !errors.Is(err, eventstore.ErrStreamNotFound) {
			w.T.Errorf("got %v, want no stream", err)
		}
	})
}

func TestOldCopyOfDatabaseGetsNoReport(t *testing.T) {
	inOwnProcess(t, 2, func(w *world) {
		id := w.at.Service.Store.LedgerID()
		w.stopAll()
		bubbletest.ShareDatabase(w.T, id)
		w.start(w.at)
		clocktest.Pass(time.Minute)
		store := w.at.Service.Store
		w.stopAll()
		if _, err := store.Head(w.T.Context(), op.InstancesStream); !errors.Is(err, eventstore.ErrStreamNotFound) {
			w.T.Errorf("got %v, want no report", err)
		}
	})
}

func TestLeaderWithoutHostGivesWayOnce(t *testing.T) {
	inOwnProcess(t, 2, func(w *world) {
		one, two := w.restartPair(func(one, _ *instance) { w.write(one.Conf.Host.Proxmox.TokenSecretFile, "outdated\n") })
		w.wantLeader("one")
		clocktest.Pass(3 * lease)
		w.wantLeader("two")
		w.wantAt(two, "status", false, "Instance one can't use Proxmox VE")

		epoch := two.Service.Engine.Leadership().Epoch
		clocktest.Pass(10 * lease)
		w.stop(one, grace)
		w.write(one.Conf.Host.Proxmox.TokenSecretFile, w.read(two.Conf.Host.Proxmox.TokenSecretFile))
		w.start(one)
		clocktest.Pass(10 * lease)
		if got := two.Service.Engine.Leadership().Epoch; got != epoch {
			w.T.Errorf("the lead has moved again, from epoch %d to %d", epoch, got)
		}
		w.wantAt(two, "status", true)
	})
}

func TestLeaderWithoutHostStaysIfStandbyHasDied(t *testing.T) {
	inOwnProcess(t, 2, func(w *world) {
		_, two := w.restartPair(func(one, _ *instance) { w.write(one.Conf.Host.Proxmox.TokenSecretFile, "outdated\n") })
		w.kill(two)
		for range 10 {
			clocktest.Pass(lease)
			w.wantLeader("one")
		}
	})
}

func TestLeaderStaysAndTakesKeepsWhileHostIsDown(t *testing.T) {
	inOwnProcess(t, 2, func(w *world) {
		one, _ := w.pair()
		w.must(w.call(clicker, http.MethodDelete, "/nodes/pve1/lxc/7101", "", nil))
		clocktest.Pass(time.Minute)
		w.mustRun("approve 7101 --yes --key", w.keys[alice])
		clocktest.Pass(time.Minute)
		epoch := one.Service.Engine.Leadership().Epoch

		// The outages begin and end at different moments between the instances' checks.
		for offset := time.Duration(0); offset < lease; offset += 7 * time.Second {
			bubbletest.CutHost(true)
			clocktest.Pass(4*lease + offset)
			w.wantLeader("one")
			if offset == 0 {
				if got := w.statusOfGet(one, "/readyz", ""); got != http.StatusServiceUnavailable {
					w.T.Errorf("/readyz answers %d without the host", got)
				}
				w.executeAt(one, "keep 7101")
			}
			bubbletest.CutHost(false)
			clocktest.Pass(4 * lease)
		}

		if got := one.Service.Engine.Leadership().Epoch; got != epoch {
			w.T.Errorf("the lead has moved, from epoch %d to %d", epoch, got)
		}
		if g := sitetest.LoadWait(w.T, one.Service.Store, 7101); g.State != "kept" {
			w.T.Errorf("the guest is %s, want kept", g.State)
		}
	})
}

func TestBalancerLeavesLeaderThatIsCutOffFromDatabase(t *testing.T) {
	inOwnProcess(t, 2, func(w *world) {
		one, _ := w.pair()
		db, _ := one.Service.Store.Store.(bubbletest.Database)
		db.Cut()
		defer db.Heal()
		clocktest.Pass(2 * lease)
		w.wantLeader("two")
	})
}

func TestSetupAtStandbyLeavesLeaderWorking(t *testing.T) {
	inOwnProcess(t, 2, func(w *world) {
		one, two := w.pair()
		w.wantAt(two, "setup --undo"+asAdmin, false, "another instance is running (one)")

		// The leader is alone now, and makes no reports.
		w.stop(two, grace)
		clocktest.Pass(2 * instances.SilentAfter)
		w.wantAt(two, "setup --undo"+asAdmin, false, "another instance is running (one)")

		secret := two.Conf.Host.Proxmox.TokenSecretFile
		w.must(os.Remove(secret))
		w.wantAt(two, "setup --no-guest"+asAdmin, false, "no secret was replaced", "Copy", filepath.Base(secret))
		if got := w.statusOfGet(one, "/readyz", ""); got != http.StatusOK {
			w.T.Errorf("the leader's /readyz answers %d", got)
		}

		w.stop(one, grace)
		w.wantAt(two, "setup --no-guest"+asAdmin, true, filepath.Base(secret)+" to each of them")
		w.wantAt(two, "setup --undo"+asAdmin, true, "Changed.")
	})
}

func TestSetupAtStandbySaysThatPolicyIsNotInForce(t *testing.T) {
	inOwnProcess(t, 2, func(w *world) {
		one, two := w.pair()
		for range 2 {
			a := w.wantAt(two, "setup --recycle-bin 30d"+asAdmin, false, "NOT in force")
			before, _, named := strings.Cut(a.text, "Warning: the leader is one")
			if !named || strings.Contains(before, "30 days") || strings.Contains(a.text, "All is set up") {
				w.T.Errorf("got %s", a.text)
			}
		}
		if a := w.wantAt(one, "setup --recycle-bin 30d"+asAdmin, true, "The policy is in force"); strings.Contains(a.text, "the leader is") {
			w.T.Errorf("the leader takes itself for a standby: %s", a.text)
		}
	})
}

func TestCommandsRecognizeServiceThatHasAnotherName(t *testing.T) {
	inOwnProcess(t, 2, func(w *world) {
		one, two := w.pair()
		w.stop(two, grace)
		w.T.Setenv("WRIT_INSTANCE", "shell")
		w.wantAt(one, "setup --recycle-bin 30d"+asAdmin, true, "The policy is in force")
		w.wantAt(one, "setup --undo"+asAdmin, false, "clients of the gateway", "Step 1 of 2 is done")
	})
}

func TestListOfChangesSaysWhoseItLacks(t *testing.T) {
	inOwnProcess(t, 2, func(w *world) {
		_, two := w.pair()
		w.wantAt(two, "changes", true, "gateway of instance one are missing")
		if a := w.wantAt(two, "changes --class guest-destroy", true); strings.Contains(a.text, "missing") {
			w.T.Errorf("a list of operations is complete, but: %s", a.text)
		}
	})
}

// The test follows Add an instance and Retire an instance in docs/high-availability.md.
func TestManualsStepsAddAndRetireInstance(t *testing.T) {
	manual, err := os.ReadFile("../../../../docs/high-availability.md")
	sitetest.NoError(t, err)
	_, steps, _ := strings.Cut(string(manual), "### Add an instance")
	steps, _, _ = strings.Cut(steps, "### Retire an instance")

	inOwnProcess(t, 2, func(w *world) {
		one, two := w.pair()
		w.stop(two, grace)
		w.must(os.RemoveAll(two.Dir()))

		// The new machine gets all files but those that the manual leaves out.
		own := map[string]string{
			"store.views": one.Conf.Store.Views, "store.high_water": one.Conf.Store.HighWater,
			"serve.proxmox_changes": one.Conf.Serve.ProxmoxChanges,
		}
		w.putDisk(two, slices.DeleteFunc(w.diskOf(one), func(f diskFile) bool {
			for key, path := range own {
				if strings.HasPrefix(one.Path(f.name), path) && strings.Contains(steps, "`"+key+"`") {
					return true
				}
			}
			return false
		}))
		w.write(two.Path("writ.yaml"), strings.NewReplacer(
			one.Dir(), two.Dir(), "instance: one", "instance: two", "127.0.0.1:7421", "127.0.0.1:7422", "127.0.0.1:8011", "127.0.0.1:8012",
		).Replace(w.read(two.Path("writ.yaml"))))
		w.start(two)
		clocktest.Pass(spreading)
		w.wantAt(one, "status", true, "All is well")
		w.wantAt(two, "status", true, "All is well")
		w.wantLeader("one")

		// The first instance retires, and the new one does the work.
		w.stop(one, grace)
		w.must(os.RemoveAll(one.Dir()))
		w.at = two
		clocktest.Pass(spreading)
		w.wantLeader("two")
		w.must(w.call(clicker, http.MethodDelete, "/nodes/pve1/lxc/7101", "", nil))
		clocktest.Pass(time.Minute)
		w.mustRun("approve 7101 --yes --key", w.keys[alice])
		clocktest.Pass(time.Minute)
		w.mustRun("keep 7101")
		w.wantAt(two, "status", false, "Instance one has been stopped")

		w.stop(two, grace)
		clocktest.Pass(instances.ForgetAfter)
		w.start(two)
		clocktest.Pass(time.Minute)
		w.wantAt(two, "status", true, "All is well")
	})
}
