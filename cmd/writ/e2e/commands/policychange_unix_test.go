//go:build unix && (slow || long)

package commands

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/policychange"
	"github.com/writ-pve/writ/domain/gate"
)

// editPolicyFile changes the policy file in an editor, and doesn't reload it.
func editPolicyFile(m *servicetest.World, old, replacement string) {
	m.T.Helper()
	text := read(m.T, m.Conf.Policy.Path)
	if !strings.Contains(text, old) {
		m.T.Fatalf("the policy lacks %q:\n%s", old, text)
	}
	must(m.T, os.WriteFile(m.Conf.Policy.Path, []byte(strings.Replace(text, old, replacement, 1)), 0o600))
}

func reloadPolicy(m *servicetest.World) {
	m.T.Helper()
	_, err := m.Service.ReloadPolicy(m.T.Context())
	must(m.T, err)
}

func policyInForce(m *servicetest.World) gate.PolicyDocument {
	m.T.Helper()
	change, err := policychange.Open(m.T.Context(), m.Conf, policychange.Options{LoadDraft: policychange.No})
	must(m.T, err)
	must(m.T, change.ReadError())
	return change.InForce().Document()
}

// addPerson adds a holder of the role operator, and returns the file of their SSH key.
func addPerson(m *servicetest.World, name string) (key string) {
	m.T.Helper()
	key, _ = newKeyPair(m.T)
	wantRun(m, "people add-key "+name+" "+key+".pub --yes", 0)
	editPolicyFile(m, "holders: [alice", "holders: [alice, "+name)
	reloadPolicy(m)
	return key
}

func TestRetiringKeyMovesDraftAside(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		m := newTeam(t)
		for _, c := range []struct{ person, old, replacement, aside string }{
			{"ben", ", undo: 14d", "", "policy.yaml.draft"},
			{"carol", "roles:", "roles: [", "policy.yaml.draft-2"},
		} {
			addPerson(m, c.person)
			editPolicyFile(m, c.old, c.replacement)
			draft := read(t, m.Conf.Policy.Path)
			wantRun(m, "people revoke "+c.person+" --yes", 0, c.aside, "still holds "+c.person+"'s key")
			if got := read(t, filepath.Join(filepath.Dir(m.Conf.Policy.Path), c.aside)); got != draft {
				t.Errorf("%s has\n%s", c.aside, got)
			}
			doc := policyInForce(m)
			if !doc.HasUndo() || !doc.People[c.person].Keys[0].IsAlwaysRevoked() || !doc.SameAs(policyInFile(m)) {
				t.Errorf("after retiring the key of %s, this is in force: %+v", c.person, doc)
			}
		}
		kept, err := config.KeptPolicies(m.Conf.Policy.Path)
		must(t, err)
		for _, version := range kept {
			if !config.PolicyOrNil(version).Document().HasUndo() {
				t.Errorf("auditors get a draft:\n%s", read(t, version))
			}
		}
		editPolicyFile(m, "roles:", "roles: [")
		wantRun(m, "setup --recycle-bin 30d --yes", 1, "--load-draft no")
		wantRun(m, "setup --load-draft no --yes", 0, "policy.yaml.draft-3")
		must(t, os.Remove(m.Conf.Policy.Path))
		wantRun(m, "people remove ben --yes", 0)
		if !policyInForce(m).SameAs(policyInFile(m)) {
			t.Error("a missing file wasn't replaced by the policy in force")
		}
	})
}

func TestYesLoadsNoDraft(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		m := newTeam(t)
		key, _ := newKeyPair(t)
		editPolicyFile(m, ", undo: 14d", "")
		draft, addKey := read(t, m.Conf.Policy.Path), "people add-key alice "+key+".pub --yes"
		for _, line := range []string{addKey, "invite ben", "passkey confirm ben 1234-5678"} {
			wantRun(m, line, 1, "other edits that are not in force", "This makes the policy weaker", "--load-draft yes")
		}
		if !policyInForce(m).HasUndo() || read(t, m.Conf.Policy.Path) != draft {
			t.Fatal("the draft was loaded or changed")
		}
		wantRun(m, addKey+" --load-draft yes", 0)
		if doc := policyInForce(m); doc.HasUndo() || len(doc.People["alice"].Keys) != 2 {
			t.Errorf("got %+v, want the draft with the new key", doc)
		}
	})
}

func TestChangesWhileServiceIsDownAddUp(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		m := newTeam(t)
		addPerson(m, "ben")
		addPerson(m, "carol")
		m.Stop()
		editPolicyFile(m, ", undo: 14d", "")
		wantRun(m, "people revoke ben --yes", 1, "policy.yaml.draft", "NOT in force")
		if said := wantRun(m, "people revoke carol --yes", 1, "ben's key", "carol's key"); strings.Contains(said, "draft") {
			t.Errorf("the first change was taken for a draft:\n%s", said)
		}
		m.Start()
		if doc := policyInForce(m); !doc.HasUndo() || doc.People["ben"].Keys[0].RevokedAt == "" || doc.People["carol"].Keys[0].RevokedAt == "" {
			t.Errorf("got %+v", doc)
		}
	})
}

func TestChangeShowsLinesOnlyOnRequest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		m := newTeam(t)
		if said := wantRun(m, "people revoke alice", 2, "is revoked from"); strings.Contains(said, "revoked_at") {
			t.Errorf("got\n%s", said)
		}
		wantRun(m, "people revoke alice --diff", 2, "is revoked from", "revoked_at")
		wantRun(m, "people revoke alice --yes --json", 0, `"policy_changes":["alice's key`, `"unmet_roles":["role operator`)
	})
}

func TestRetiringKeyNamesStandingOrdersAndRequests(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		m := newTeam(t)
		key := addPerson(m, "ben")
		editPolicyFile(m, "undo: 14d}", "undo: 14d}, {classes: [snapshot-delete], on: {vmids: [100-199]}, standing: true}")
		reloadPolicy(m)
		terms := writtest.File(t, "terms.yaml", "client: nightly\nclasses: [snapshot-delete]\non: {vmids: [100-199]}\nlimits: [{ops: 5}]\n")
		order := filepath.Join(t.TempDir(), "order")
		wantRun(m, "sign --standing "+terms+" --audience "+m.Service.Audience+" --role operator --requested-by ben --reason x --valid-for 1h "+
			"--yes --key "+key+" --out "+order, 0)
		wantRun(m, "standing add "+order, 0)
		wantRun(m, "request --qemu 105 --reason x", 0)
		wantRun(m, "approve 105 --yes --key "+key, 0)
		if said := wantRun(m, "people revoke alice", 2); strings.Contains(said, "standing orders") || strings.Contains(said, "open requests") {
			t.Errorf("alice has signed nothing:\n%s", said)
		}
		wantRun(m, "people revoke ben", 2, "These standing orders will end", "of nightly, signed by ben", "the approval of ben no longer counts")
	})
}

func TestRemovingLastColleagueOffersWorkingAlone(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		m := newTeam(t)
		invite(m, "ben --second-person yes")
		addPerson(m, "carol")
		wantRun(m, "people remove carol --yes --second-person no", 2, "exactly one holder")
		wantRun(m, "people remove carol --yes", 0)
		wantRun(m, "people remove ben --yes", 0, "writ people remove ben --second-person no")
		if policyInForce(m).Roles["operator"].RequesterCounts {
			t.Fatal("--yes has dropped the second person")
		}
		wantRun(m, "people remove ben --yes --second-person no", 0, "This makes the policy weaker", "owner now counts the requester's own")
		wantAlone(m)

		invite(m, "ben --second-person yes")
		editPolicyFile(m, "quorum: 1", "quorum: 2")
		reloadPolicy(m)
		wantRun(m, "people remove ben --yes", 0, "keeps the name ben")
		wantRun(m, "people remove ben --yes --second-person no", 0, "needs 1 approval instead of 2")
		wantAlone(m)

		invite(m, "ben --second-person yes")
		wantRun(m, "people remove ben --yes", 0)
		wantRun(m, "status", 1, "Too few people can approve")
		wantRun(m, "invite alice --second-person no", 0, "alice can now approve")
		wantAlone(m)
	})
}

func wantAlone(m *servicetest.World) {
	m.T.Helper()
	doc := policyInForce(m)
	for name, role := range doc.Roles {
		if !role.RequesterCounts || role.Quorum != 1 || len(doc.People) != 1 {
			m.T.Fatalf("the role %s is %+v, with %d people", name, role, len(doc.People))
		}
	}
}

// The copy of the tokens file is what another instance has.
func TestTokensOfRemovedPersonAreRefusedFromAnyFile(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		m := newTeam(t)
		browser, _ := invite(m, "ben")
		addPerson(m, "carol")
		addPerson(m, "dave")
		editPolicyFile(m, "  owner:", "  auditor: {holders: [carol], quorum: 1, max_lifetime: 1h, resolve: true}\n  owner:")
		reloadPolicy(m)
		tokens := make(map[string]string)
		for _, owner := range []string{"Ben", "carol", "dave"} {
			tokens[owner] = filepath.Join(t.TempDir(), "token")
			wantRun(m, "token create bot-of-"+owner+" --scope read --owner "+owner+" --out "+tokens[owner], 0)
		}
		copied := read(t, m.Conf.TokensFile)
		must(t, os.WriteFile(m.Conf.TokensFile, []byte("tokens: []\n"), 0o600)) // so no revocation names them
		wantRun(m, "people remove ben --yes", 0)
		wantRun(m, "people remove carol --yes", 0, "keeps the name carol")
		wantRun(m, "people revoke dave --yes", 0) // he has only lost his key
		m.Stop()
		must(t, os.WriteFile(m.Conf.TokensFile, []byte(copied), 0o600))
		m.Start()
		list := "people --url " + m.Service.URL + " --token-file "
		wantRun(m, list+tokens["Ben"], 1, "Ben was removed from the policy")
		wantRun(m, list+tokens["carol"], 1, "carol was removed from the policy")
		wantRun(m, list+tokens["dave"], 0)
		browser.wantSession(http.StatusUnauthorized)
		link := regexp.MustCompile(`writ_[\w-]+`).FindString(wantRun(m, "token create ben --web", 0))
		browser.call("POST", "/v1/session", map[string]string{"secret": link}, http.StatusUnauthorized)
		wantRun(m, "token revoke ben", 0)
		again, _ := invite(m, "ben")
		again.signsIn(http.StatusOK)
		wantRun(m, list+tokens["Ben"], 1, "was removed")
	})
}

func TestRequestInAnothersNameRecordsTheLogin(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		m := newTeam(t)
		key := addPerson(m, "ben")
		editPolicyFile(m, ", undo: 14d", "")
		reloadPolicy(m)
		wantRun(m, "request --as alice --qemu 106 --reason x --json", 0, `"requested_by":"alice","asked_by":"alice"`)
		t.Setenv("SUDO_USER", "ben")
		wantRun(m, "request --as alice --qemu 105 --reason x --role operator --json", 0, `"requested_by":"alice","asked_by":"ben (local)"`)
		wantRun(m, "approve 105 --yes --key "+key, 0)
	})
}

func TestPreviewNamesRequestsThatLeaveTheScope(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		m := newTeam(t)
		wantRun(m, "request 105 --reason retired", 0)
		editPolicyFile(m, "[100-199]}, undo", "[150-199]}, undo")
		wantRun(m, "setup --recycle-bin 15d --load-draft yes", 2, "the gate will refuse it", "will be stranded")
	})
}

func TestLongerRecycleBinRequestsGuestsAgain(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		m := newTeam(t)
		key := addPerson(m, "ben")
		wantRun(m, "request 105 106 --reason retired", 0)
		wantRun(m, "approve 105 106 --yes --key "+key, 0)
		wantRun(m, "setup --recycle-bin 30d", 2, "will be stranded", `so "Change it`, "add --yes")
		said, _ := runs(t, "setup", "--recycle-bin", "30d", "--yes", "--request-again", "yes")
		approve := regexp.MustCompile(`approve \w{8} \w{8}`).FindString(said)
		if approve == "" || policyInForce(m).Roles["operator"].Allow[0].Undo != "30d" {
			t.Fatalf("got\n%s", said)
		}
		wantRun(m, approve+" --yes --key "+key, 0)
		var bin struct {
			Guests []struct {
				Reason string
				Wait   struct{ State string }
			}
		}
		must(t, json.Unmarshal([]byte(wantRun(m, "bin --json", 0)), &bin))
		for _, g := range bin.Guests {
			if g.Wait.State != "waiting" || g.Reason != "Requested again: retired" || len(bin.Guests) != 2 {
				t.Errorf("got %+v", bin.Guests)
			}
		}
		if said := wantRun(m, "setup --recycle-bin 732h", 2, "its day moves"); strings.Contains(said, "stranded") {
			t.Errorf("the new requests don't last 30 days:\n%s", said)
		}
	})
}
