//go:build slow || long

package commands

import (
	"encoding/json"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/internal/porttest"
)

func freePort(t *testing.T) string {
	t.Helper()
	_, port, err := net.SplitHostPort(porttest.Free(t))
	must(t, err)
	return port
}

// newLonelySite runs setup for a team of one with a gateway, and starts the service. Home and working folder are the same.
func newLonelySite(t *testing.T, flags ...string) *servicetest.World {
	t.Helper()
	s, _ := setUpAlone(t, flags...)
	return s
}

// setUpAlone is newLonelySite, and also returns the output of setup.
func setUpAlone(t *testing.T, flags ...string) (s *servicetest.World, said string) {
	t.Helper()
	s = newStockSite(t)
	t.Setenv("HOME", s.Path(""))
	t.Setenv("SUDO_USER", "alice")
	t.Setenv("WRIT_CONFIG", s.Path("site/writ.yaml"))
	t.Setenv(config.ListenVariable, "")
	must(t, os.Unsetenv(config.ListenVariable))
	t.Chdir(s.Path(""))
	ports := []string{"--certificate", "none", "--page-port", freePort(t), "--gateway-port", freePort(t)}
	said = mustRun(t, setupCommand(s, append(ports, flags...)...)...)
	s.Load(s.Path("site/writ.yaml"), os.Environ()...)
	s.Start()
	return s, said
}

// putKeyAtHome puts alice's key where setup would have made it.
func putKeyAtHome(m *servicetest.World) {
	must(m.T, os.MkdirAll(m.Path(".ssh"), 0o700))
	must(m.T, os.WriteFile(m.Path(".ssh/writ_alice"), []byte(read(m.T, m.Path("key"))), 0o600))
}

// wantOrders checks the time in the recycle bin and the state of all standing orders.
func wantOrders(m *servicetest.World, want ...string) {
	m.T.Helper()
	var list requests.StandingList
	must(m.T, json.Unmarshal([]byte(wantRun(m, "standing ls --json", 0)), &list))
	var got []string
	for _, o := range list.StandingOrders {
		got = append(got, o.Undo+" "+o.State)
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		m.T.Fatalf("got the orders %q, want %q", got, want)
	}
}

// clickRemove removes a guest as Proxmox VE's page does, at the gateway.
func clickRemove(m *servicetest.World, vmid string) {
	m.T.Helper()
	var session struct {
		Data struct{ Ticket, CSRFPreventionToken string }
	}
	api := m.Conf.Host.Proxmox.WebURL + "/api2/json"
	login := url.Values{"username": {"root@pam"}, "password": {servicetest.RootPassword}}
	resp, err := writtest.Client.PostForm(api+"/access/ticket", login) //nolint:noctx // a test
	must(m.T, err)
	must(m.T, json.NewDecoder(resp.Body).Decode(&session))
	must(m.T, resp.Body.Close())
	req, err := http.NewRequestWithContext(m.T.Context(), http.MethodDelete, api+"/nodes/pve1/qemu/"+vmid, nil)
	must(m.T, err)
	req.Header.Set("X-Requested-With", "XMLHttpRequest")
	req.Header.Set("Cookie", "PVEAuthCookie="+url.QueryEscape(session.Data.Ticket))
	req.Header.Set("CSRFPreventionToken", session.Data.CSRFPreventionToken)
	resp, err = writtest.Client.Do(req)
	must(m.T, err)
	if must(m.T, resp.Body.Close()); resp.StatusCode != http.StatusOK {
		m.T.Fatalf("Remove: %s", resp.Status)
	}
	awaitOutput(m, "bin", vmid+" ", true)
}

// awaitOutput repeats a command until its output has a text, or lacks it.
func awaitOutput(m *servicetest.World, line, text string, has bool) {
	m.T.Helper()
	pace := time.Tick(20 * time.Millisecond) // within the service's rate limit
	for tries := 0; strings.Contains(wantRun(m, line, 0), text) != has; tries++ {
		if <-pace; tries == 1500 {
			m.T.Fatalf("writ %s: want %q to be there: %t\n%s", line, text, has, wantRun(m, line, 0)+wantRun(m, "requests ls --all", 0))
		}
	}
}

// runDialogue runs a command at a terminal, and checks that it asks all questions.
func runDialogue(m *servicetest.World, line string, questions ...question) string {
	m.T.Helper()
	screen, code := runAtTerminal(m.T, writCommand(m.T, writtest.Words(line)...), questions)
	if code != 0 || slices.ContainsFunc(questions, func(q question) bool { return len(q.answers) > 0 }) {
		m.T.Fatalf("writ %s: exit code %d, and the open questions %q:\n%s", line, code, questions, screen)
	}
	return screen
}

func reply(begins string, answers ...string) question { return question{begins, answers} }

func TestFirstGuestIsUndoneUnderOrderForClicks(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s, said := setUpAlone(t, "--empty-bin", "yes", "--no-guest=false")
		keep := regexp.MustCompile(`To undo that: writ (keep (\d+))`).FindStringSubmatch(said)
		if keep == nil || !strings.Contains(said, "for root@pam is in force until") {
			t.Fatalf("got\n%s", said)
		}
		wantRun(s, "standing ls", 0, "20 of 20 per day")
		clickRemove(s, keep[2])
		wantRun(s, "bin --json", 0, `"standing":{"order":`, `"signed_by":["alice"]`)
		wantRun(s, keep[1], 0)
		awaitOutput(s, "bin", keep[2]+" ", false)
		wantRun(s, "audit verify", 0, "SOUND")
	})
}

func TestApproveFindsOnlyCallersKey(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s := newLonelySite(t)
		wantRun(s, "request web-1 --reason retired", 0)
		wantRun(s, "approve web-1 --yes", 2, "with which key?")
		putKeyAtHome(s)
		bens, _ := newKeyPair(t)
		wantRun(s, "people add-key ben "+bens+".pub --yes", 0)
		wantRun(s, "approve web-1 --yes --as ben", 2, "with which key?")
		must(t, os.Rename(bens, s.Path(".ssh/writ_aaa")))
		wantRun(s, "approve web-1 --yes", 0)
	})
}

func TestScriptsSignNoOrderForClicksWithoutFlag(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s := newLonelySite(t)
		putKeyAtHome(s)
		wantRun(s, "setup --yes --recycle-bin 30d", 0)
		if wantOrders(s); strings.Contains(read(t, s.Conf.Policy.Path), "standing") {
			t.Errorf("the policy allows standing orders:\n%s", read(t, s.Conf.Policy.Path))
		}
		wantRun(s, "setup --yes --empty-bin yes --recycle-bin none", 2, "there is no recycle bin")
		key, _ := newKeyPair(t)
		wantRun(s, "people add-key ben "+key+".pub --yes", 0)
		editPolicyFile(s, "\n    holders: [alice", "\n    holders: [alice, ben")
		reloadPolicy(s)
		wantRun(s, "setup --yes --empty-bin yes", 2, "a person who approves alone")
	})
}

func TestSetupPrintsSigningCommandsIfKeyIsElsewhere(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s := newLonelySite(t)
		commands := regexp.MustCompile(`writ (cosign \S+) --key KEY\n +writ (standing add \S+)`).
			FindStringSubmatch(wantRun(s, "setup --yes --empty-bin yes", 0, "isn't in force yet"))
		wantOrders(s)
		wantRun(s, commands[1]+" --yes --key key", 0)
		wantRun(s, commands[2], 0)
		wantOrders(s, "14d active")
	})
}

func TestSecondSetupRenewsOrderForClicks(t *testing.T) {
	s := newLonelySite(t, "--empty-bin", "yes")
	putKeyAtHome(s)
	clickRemove(s, "100")
	runDialogue(s, "setup", reply("Password", servicetest.RootPassword), reply("How long", ""), reply("Does stopping", ""), reply("Certificate", ""),
		reply("Notices", ""), reply("Destroy removed guests after 14 days without asking again [yes]", ""), reply("Change it?", "y"))
	wantOrders(s, "14d active", "14d expired")
	wantRun(s, "standing ls", 0, "19 of 20 per day")
	wantRun(s, "setup --yes --empty-bin no", 0, "will be voided")
	wantOrders(s, "14d void", "14d void")
}

func TestChangingRecycleBinSaysWhatBecomesOfOrderForClicks(t *testing.T) {
	s := newLonelySite(t, "--empty-bin", "yes")
	putKeyAtHome(s)
	wantRun(s, "setup --yes --recycle-bin 7d", 0, "is for 14 days", "writ setup --empty-bin yes")
	wantOrders(s, "14d active")
	wantRun(s, "setup --yes --recycle-bin 20d", 0, "standing orders will end", "writ setup --empty-bin yes")
	wantOrders(s, "14d refused")
	runDialogue(s, "setup --recycle-bin 30d", reply("Destroy removed guests after 30 days", ""), reply("Change it?", "y"))
	wantOrders(s, "14d expired", "30d active")
	s.Stop()
	wantRun(s, "setup --recycle-bin 40d", 2, "A standing order for clicks ends if")
	s.Start()
	wantRun(s, "setup --yes --recycle-bin none", 0, "will be voided", "The policy is in force")
	wantOrders(s, "14d void", "30d void")
}

func TestSetupOffersSSHKeyToOwnerWithOnlyPasskey(t *testing.T) {
	t.Setenv("WRIT_SERVE_PROXMOX_LISTEN", "127.0.0.1:0")
	s := newTeam(t)
	home := t.TempDir()
	t.Setenv("HOME", home)
	old := policyInFile(s).People["alice"].Keys[0].Fingerprint()
	invite(s, "alice")
	wantRun(s, "people revoke alice "+old+" --yes", 0)
	wantRun(s, "setup --yes --empty-bin yes", 2, "writ people add-key alice")
	runDialogue(s, "setup --empty-bin yes", reply("Your public SSH key", ""), reply("Passphrase for", "secret"),
		reply("The same passphrase", "secret"), reply("Change it?", "y"))
	wantOrders(s, "14d active")
	runDialogue(s, "setup --empty-bin yes", reply("Change it?", "y"), reply("Passphrase of "+filepath.Join(home, ".ssh/writ_alice"), "secret"))
	wantOrders(s, "14d active", "14d expired")
	t.Chdir(home)
	wantRun(s, "setup --yes --empty-bin yes", 0, "Your key can't sign here", "writ cosign")
}

func TestSecondPersonOffersToVoidOrderForClicks(t *testing.T) {
	t.Setenv("WRIT_SERVE_PROXMOX_LISTEN", "127.0.0.1:0")
	s := newTeam(t)
	home := t.TempDir()
	t.Setenv("HOME", home)
	must(t, os.Mkdir(filepath.Join(home, ".ssh"), 0o700))
	key := filepath.Join(home, ".ssh", "writ_alice")
	wantRun(s, "keygen --person alice --no-passphrase --out "+key, 0)
	wantRun(s, "people add-key alice "+key+".pub --yes", 0)
	wantRun(s, "setup --yes --empty-bin yes", 0)
	wantRun(s, "setup --yes --empty-bin yes", 0)

	screen := runDialogue(s, "invite ben", reply("Must a second person", "yes"), reply("Void the standing order for clicks [yes]", ""),
		reply("May ben approve", ""), reply("Number on the page", "later"))
	wantOrders(s, "14d active", "14d expired")
	if !strings.Contains(screen, "--void-clicks yes") || !strings.Contains(screen, "/terminal\n") {
		t.Errorf("got\n%s", screen)
	}
	if _, said := invite(s, "ben --second-person yes"); !strings.Contains(said, "add --void-clicks yes") {
		t.Errorf("got\n%s", said)
	}
	wantOrders(s, "14d expired", "14d refused")
	invite(s, "carol --void-clicks yes")
	wantOrders(s, "14d void", "14d void")
}

func TestInviteNamesWhatSecondPersonEndsBeforeTheirKeyExists(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s := newLonelySite(t, "--empty-bin", "yes")
		clickRemove(s, "100")
		t.Setenv("WRIT_SERVE_URL", teamPage)
		if said := wantRun(s, "invite ben --second-person no", 0); strings.Contains(said, "will end") || strings.Contains(said, "stranded") {
			t.Errorf("one more person ends nothing:\n%s", said)
		}
		said := wantRun(s, "invite ben --second-person yes", 0, "These standing orders will end", "signed by alice",
			"The guest will be stranded", "role owner can no longer be met")
		if strings.Contains(said, "role operator can no longer be met") {
			t.Errorf("ben will approve as operator:\n%s", said)
		}
	})
}

func TestSubmitShowsPeopleOneID(t *testing.T) {
	s := newLonelySite(t, "--recycle-bin", "none")
	wantRun(s, "sign --qemu 100 --reason test --requested-by alice --yes --key key --out stop.writ", 0)
	if screen := runDialogue(s, "submit stop.writ"); !strings.Contains(screen, "  nonce ") || strings.Contains(screen, "  op ") {
		t.Errorf("want only the nonce:\n%s", screen)
	}
}
