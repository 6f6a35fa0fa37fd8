package main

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
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/internal/porttest"
	"github.com/writ-pve/writ/internal/slowtest"
)

// A lonelySite is a team of one, as setup makes it, with a gateway.
type lonelySite struct {
	*team

	stock stockSite
	said  string // by setup
}

func freePort(t *testing.T) string {
	t.Helper()
	_, port, err := net.SplitHostPort(porttest.Free(t))
	must(t, err)
	return port
}

// newLonelySite runs setup, and starts the service. Home and working folder are the same.
func newLonelySite(t *testing.T, flags ...string) lonelySite {
	t.Helper()
	slowtest.OnlyInCI(t)
	s := lonelySite{team: &team{t: t}, stock: newStockSite(t)}
	t.Setenv("HOME", s.stock.at(""))
	t.Setenv("SUDO_USER", "alice")
	t.Setenv("WRIT_CONFIG", s.stock.at("site/writ.yaml"))
	t.Setenv(config.ListenVariable, "")
	must(t, os.Unsetenv(config.ListenVariable))
	t.Chdir(s.stock.at(""))
	ports := []string{"--certificate", "none", "--page-port", freePort(t), "--gateway-port", freePort(t)}
	s.said = mustRun(t, s.stock.setup(append(ports, flags...)...)...)
	var err error
	s.conf, err = config.Load(s.stock.at("site/writ.yaml"), os.Environ())
	must(t, err)
	t.Cleanup(s.stop)
	s.start()
	return s
}

// keepsKeyAtHome puts alice's key where setup would have made it.
func (s lonelySite) keepsKeyAtHome() {
	must(s.t, os.MkdirAll(s.stock.at(".ssh"), 0o700))
	must(s.t, os.WriteFile(s.stock.at(".ssh/writ_alice"), []byte(read(s.t, s.stock.at("key"))), 0o600))
}

// wantOrders checks the time in the recycle bin and the state of all standing orders.
func (s lonelySite) wantOrders(want ...string) {
	s.t.Helper()
	var list requests.StandingList
	must(s.t, json.Unmarshal([]byte(s.do("standing ls --json", 0)), &list))
	var got []string
	for _, o := range list.StandingOrders {
		got = append(got, o.Undo+" "+o.State)
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		s.t.Fatalf("got the orders %q, want %q", got, want)
	}
}

// clicksRemove removes a guest as Proxmox VE's page does, at the gateway.
func (s lonelySite) clicksRemove(vmid string) {
	s.t.Helper()
	var session struct {
		Data struct{ Ticket, CSRFPreventionToken string }
	}
	api := s.conf.Host.Proxmox.WebURL + "/api2/json"
	browser := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	login := url.Values{"username": {"root@pam"}, "password": {stockPassword}}
	resp, err := browser.PostForm(api+"/access/ticket", login) //nolint:noctx // a test
	must(s.t, err)
	must(s.t, json.NewDecoder(resp.Body).Decode(&session))
	must(s.t, resp.Body.Close())
	req, err := http.NewRequestWithContext(s.t.Context(), http.MethodDelete, api+"/nodes/pve1/qemu/"+vmid, nil)
	must(s.t, err)
	req.Header.Set("X-Requested-With", "XMLHttpRequest")
	req.Header.Set("Cookie", "PVEAuthCookie="+url.QueryEscape(session.Data.Ticket))
	req.Header.Set("CSRFPreventionToken", session.Data.CSRFPreventionToken)
	resp, err = browser.Do(req)
	must(s.t, err)
	if must(s.t, resp.Body.Close()); resp.StatusCode != http.StatusOK {
		s.t.Fatalf("Remove: %s", resp.Status)
	}
	s.awaits("bin", vmid+" ", true)
}

// awaits repeats a command until its output has a text, or lacks it.
func (s lonelySite) awaits(line, text string, has bool) {
	s.t.Helper()
	pace := time.Tick(20 * time.Millisecond) // within the service's rate limit
	for tries := 0; strings.Contains(s.do(line, 0), text) != has; tries++ {
		if <-pace; tries == 1500 {
			s.t.Fatalf("writ %s: want %q to be there: %t\n%s", line, text, has, s.do(line, 0)+s.do("requests ls --all", 0))
		}
	}
}

// asks runs a command at a terminal, and checks that it asks all questions.
func (s lonelySite) asks(line string, questions ...question) string {
	s.t.Helper()
	screen, code := runAtTerminal(s.t, writCommand(s.t, strings.Fields(line)...), questions)
	if code != 0 || slices.ContainsFunc(questions, func(q question) bool { return len(q.answers) > 0 }) {
		s.t.Fatalf("writ %s: exit code %d, and the open questions %q:\n%s", line, code, questions, screen)
	}
	return screen
}

func reply(begins string, answers ...string) question { return question{begins, answers} }

func TestFirstGuestIsUndoneUnderOrderForClicks(t *testing.T) {
	s := newLonelySite(t, "--empty-bin", "yes", "--no-guest=false")
	keep := regexp.MustCompile(`To undo that: writ (keep (\d+))`).FindStringSubmatch(s.said)
	if keep == nil || !strings.Contains(s.said, "for root@pam is in force until") {
		t.Fatalf("got\n%s", s.said)
	}
	s.do("standing ls", 0, "20 of 20 per day")
	s.clicksRemove(keep[2])
	s.do("bin --json", 0, `"standing":{"order":`, `"signed_by":["alice"]`)
	s.do(keep[1], 0)
	s.awaits("bin", keep[2]+" ", false)
	s.do("audit verify", 0, "SOUND")
}

func TestApproveFindsOnlyCallersKey(t *testing.T) {
	s := newLonelySite(t)
	s.do("request web-1 --reason retired", 0)
	s.do("approve web-1 --yes", 2, "with which key?")
	s.keepsKeyAtHome()
	bens, _ := newKeyPair(t)
	s.do("people add-key ben "+bens+".pub --yes", 0)
	s.do("approve web-1 --yes --as ben", 2, "with which key?")
	must(t, os.Rename(bens, s.stock.at(".ssh/writ_aaa")))
	s.do("approve web-1 --yes", 0)
}

func TestScriptsSignNoOrderForClicksWithoutFlag(t *testing.T) {
	s := newLonelySite(t)
	s.keepsKeyAtHome()
	s.do("setup --yes --recycle-bin 30d", 0)
	if s.wantOrders(); strings.Contains(read(t, s.conf.Policy.Path), "standing") {
		t.Errorf("the policy allows standing orders:\n%s", read(t, s.conf.Policy.Path))
	}
	s.do("setup --yes --empty-bin yes --recycle-bin none", 2, "there is no recycle bin")
	key, _ := newKeyPair(t)
	s.do("people add-key ben "+key+".pub --yes", 0)
	s.edit("\n    holders: [alice", "\n    holders: [alice, ben")
	s.reload()
	s.do("setup --yes --empty-bin yes", 2, "a person who approves alone")
}

func TestSetupPrintsSigningCommandsIfKeyIsElsewhere(t *testing.T) {
	s := newLonelySite(t)
	commands := regexp.MustCompile(`writ (cosign \S+) --key KEY\n +writ (standing add \S+)`).
		FindStringSubmatch(s.do("setup --yes --empty-bin yes", 0, "isn't in force yet"))
	s.wantOrders()
	s.do(commands[1]+" --yes --key key", 0)
	s.do(commands[2], 0)
	s.wantOrders("14d active")
}

func TestSecondSetupRenewsOrderForClicks(t *testing.T) {
	s := newLonelySite(t, "--empty-bin", "yes")
	s.keepsKeyAtHome()
	s.clicksRemove("100")
	s.asks("setup", reply("Password", stockPassword), reply("How long", ""), reply("Does stopping", ""), reply("Certificate", ""),
		reply("Notices", ""), reply("Destroy removed guests after 14 days without asking again [yes]", ""), reply("Change it?", "y"))
	s.wantOrders("14d active", "14d expired")
	s.do("standing ls", 0, "19 of 20 per day")
	s.do("setup --yes --empty-bin no", 0, "will be voided")
	s.wantOrders("14d void", "14d void")
}

func TestChangingRecycleBinSaysWhatBecomesOfOrderForClicks(t *testing.T) {
	s := newLonelySite(t, "--empty-bin", "yes")
	s.keepsKeyAtHome()
	s.do("setup --yes --recycle-bin 7d", 0, "is for 14 days", "writ setup --empty-bin yes")
	s.wantOrders("14d active")
	s.do("setup --yes --recycle-bin 20d", 0, "standing orders will end", "writ setup --empty-bin yes")
	s.wantOrders("14d refused")
	s.asks("setup --recycle-bin 30d", reply("Destroy removed guests after 30 days", ""), reply("Change it?", "y"))
	s.wantOrders("14d expired", "30d active")
	s.stop()
	s.do("setup --recycle-bin 40d", 2, "A standing order for clicks ends if")
	s.start()
	s.do("setup --yes --recycle-bin none", 0, "will be voided", "The policy is in force")
	s.wantOrders("14d void", "30d void")
}

func TestSetupOffersSSHKeyToOwnerWithOnlyPasskey(t *testing.T) {
	slowtest.OnlyInCI(t)
	t.Setenv("WRIT_SERVE_PROXMOX_LISTEN", "127.0.0.1:0")
	s := lonelySite{team: newTeam(t)}
	home := t.TempDir()
	t.Setenv("HOME", home)
	old := s.policy().People["alice"].Keys[0].Fingerprint()
	s.invite("alice")
	s.do("people revoke alice "+old+" --yes", 0)
	s.do("setup --yes --empty-bin yes", 2, "writ people add-key alice")
	s.asks("setup --empty-bin yes", reply("Your public SSH key", ""), reply("Passphrase for", "secret"),
		reply("The same passphrase", "secret"), reply("Change it?", "y"))
	s.wantOrders("14d active")
	s.asks("setup --empty-bin yes", reply("Change it?", "y"), reply("Passphrase of "+filepath.Join(home, ".ssh/writ_alice"), "secret"))
	s.wantOrders("14d active", "14d expired")
	t.Chdir(home)
	s.do("setup --yes --empty-bin yes", 0, "Your key can't sign here", "writ cosign")
}

func TestSecondPersonOffersToVoidOrderForClicks(t *testing.T) {
	slowtest.OnlyInCI(t)
	t.Setenv("WRIT_SERVE_PROXMOX_LISTEN", "127.0.0.1:0")
	s := lonelySite{team: newTeam(t)}
	home := t.TempDir()
	t.Setenv("HOME", home)
	must(t, os.Mkdir(filepath.Join(home, ".ssh"), 0o700))
	key := filepath.Join(home, ".ssh", "writ_alice")
	s.do("keygen --person alice --no-passphrase --out "+key, 0)
	s.do("people add-key alice "+key+".pub --yes", 0)
	s.do("setup --yes --empty-bin yes", 0)
	s.do("setup --yes --empty-bin yes", 0)

	screen := s.asks("invite ben", reply("Must a second person", "yes"), reply("Void the standing order for clicks [yes]", ""),
		reply("May ben approve", ""), reply("Number on the page", "later"))
	s.wantOrders("14d active", "14d expired")
	if !strings.Contains(screen, "--void-clicks yes") || !strings.Contains(screen, "/terminal\n") {
		t.Errorf("got\n%s", screen)
	}
	if _, said := s.invite("ben --second-person yes"); !strings.Contains(said, "add --void-clicks yes") {
		t.Errorf("got\n%s", said)
	}
	s.wantOrders("14d expired", "14d refused")
	s.invite("carol --void-clicks yes")
	s.wantOrders("14d void", "14d void")
}

func TestInviteNamesWhatSecondPersonEndsBeforeTheirKeyExists(t *testing.T) {
	s := newLonelySite(t, "--empty-bin", "yes")
	s.clicksRemove("100")
	t.Setenv("WRIT_SERVE_URL", teamPage)
	if said := s.do("invite ben --second-person no", 0); strings.Contains(said, "will end") || strings.Contains(said, "stranded") {
		t.Errorf("one more person ends nothing:\n%s", said)
	}
	said := s.do("invite ben --second-person yes", 0, "These standing orders will end", "signed by alice",
		"The guest will be stranded", "role owner can no longer be met")
	if strings.Contains(said, "role operator can no longer be met") {
		t.Errorf("ben will approve as operator:\n%s", said)
	}
}

func TestSubmitShowsPeopleOneID(t *testing.T) {
	s := newLonelySite(t, "--recycle-bin", "none")
	s.do("sign --qemu 100 --reason test --requested-by alice --yes --key key --out stop.writ", 0)
	if screen := s.asks("submit stop.writ"); !strings.Contains(screen, "  nonce ") || strings.Contains(screen, "  op ") {
		t.Errorf("want only the nonce:\n%s", screen)
	}
}
