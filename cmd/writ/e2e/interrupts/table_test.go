//go:build slow || long

package interrupts_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/archive"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/op"
)

const (
	firstSetup   = "setup -c -admin --person alice --key $/alice.key.pub --no-guest --yes"
	createToken  = "token create ben -c --scope read --out $/ben.token"
	createLink   = "token create ben -c --web --out $/ben.token"
	addClient    = "gateway client add ci -c --credential writ@pve!writ --secret-file $/secret --out $/ci.token"
	newKey       = "keygen --out $/carol.key --person carol --no-passphrase"
	signRollback = "sign -c --audience lab/3f9c2ab41d6e4a70 --lxc 100 --class snapshot-rollback --snapshot old " +
		"--requested-by alice --reason test --key $/alice.key --yes --out "
	cosign = "cosign --key $/bob.key --yes "
	export = "audit export --store $/ledger --out $/export"
	login  = "login -remote --key $/alice.key"

	loginFile = "settings/writ/login.json"

	notInForce = "has the change, but it is NOT in force: no service listens"
	exists     = "the file exists"
)

var commands = []command{
	{name: "first setup", line: firstSetup, changesHost: true, prepare: func(site) {}, done: isSetUp},
	{name: "setup after the token was deleted", line: firstSetup, changesHost: true, prepare: deleteToken, done: isSetUp},
	{
		name: "setup changes answers", line: "setup -c -admin --yes --recycle-bin 14d", changesHost: true,
		prepare: func(s site) { mustRun(s, firstSetup) },
		done: func(s site) {
			wantText(s, read(s, "policy.yaml"), "  undo: 14d")
			isSetUp(s)
		},
	},
	{
		name: "setup --undo", line: "setup -c -admin --yes --undo", changesHost: true, except: fullDisk, // it only removes files
		prepare: func(s site) { mustRun(s, firstSetup) }, done: isUndone,
	},
	{
		name: "init", line: "init $/lab", prepare: func(site) {},
		follow: moveAway("init $/lab", "lab"),
		done:   func(s site) { mustRun(s, "store verify --config $/lab/writ.yaml") },
	},
	{
		name: "trust", line: "trust -c --yes", prepare: plain,
		done: func(s site) {
			wantText(s, read(s, "writ.yaml"), "trust_file")
			if mode := files.Stat(s.Path("host-trust.yaml")).Mode(); mode != 0o644 {
				s.T.Errorf("the service can't read the record, whose mode is %s", mode)
			}
			mustRun(s, signRollback+"$/a.writ")
		},
	},

	{
		name: "token create", line: createToken, prepare: withTokens,
		between: noUselessFile("ben.token", tokenWorks), follow: removeUseless(createToken, "ben.token", tokenWorks), done: holds(tokenWorks),
	},
	{
		name: "token create --web", line: createLink, prepare: withTokens,
		between: noUselessFile("ben.token", tokenWorks), follow: removeUseless(createLink, "ben.token", tokenWorks), done: holds(tokenWorks),
	},
	{
		name: "token revoke", line: "token revoke ben -c", alsoEnds: "no token of ben",
		prepare: func(s site) {
			withTokens(s)
			mustRun(s, createToken)
		},
		done: holds(func(s site) bool { return !tokenWorks(s) && read(s, "tokens.yaml") != "" }),
	},
	{
		name: "gateway client add", line: addClient, prepare: plain,
		between: noUselessFile("ci.token", clientWorks), follow: removeUseless(addClient, "ci.token", clientWorks), done: holds(clientWorks),
	},
	{
		name: "gateway client remove", line: "gateway client remove ci -c --yes", alsoEnds: "no such client",
		prepare: func(s site) {
			plain(s)
			mustRun(s, addClient)
		},
		done: holds(func(s site) bool { return !clientWorks(s) }),
	},

	{name: "login", line: login, prepare: withRemoteService, done: holds(isLoggedIn)},
	{
		name: "logout", line: "logout",
		prepare: func(s site) {
			withRemoteService(s)
			mustRun(s, login)
		},
		done: holds(func(s site) bool { return files.Missing(s.Path(loginFile)) }),
	},

	{name: "people revoke", line: "people revoke bob -c --yes", prepare: served, alsoEnds: notInForce, between: policyLoads, done: bobIsOut},
	{name: "people remove", line: "people remove bob -c --yes", prepare: withDraft, alsoEnds: notInForce, between: policyLoads, done: draftIsKept},
	{
		name: "people add-key", line: "people add-key bob $/carol.key.pub -c --yes", alsoEnds: notInForce, between: policyLoads,
		prepare: func(s site) {
			served(s)
			mustRun(s, newKey)
		},
		done: func(s site) { wantText(s, read(s, "policy.yaml"), strings.TrimSpace(read(s, "carol.key.pub"))) },
	},
	{
		name: "invite", line: "invite carol -c --no-passkey --second-person no", changesHost: true, between: policyLoads,
		prepare: func(s site) {
			withRunningService(s)
			mustRun(s, newKey)
			mustRun(s, "people add-key carol $/carol.key.pub -c --yes")
		},
		done: func(s site) {
			signAs(s, "carol")
			mustRun(s, "submit --url -remote $/carol.writ")
		},
	},

	{
		name: "keygen", line: newKey, prepare: plain, follow: moveAway(newKey, "carol.key", "carol.key.pub"),
		done: func(s site) {
			mustRun(s, strings.Replace(signRollback, "alice.key", "carol.key", 1)+"$/a.writ")
			wantText(s, read(s, "carol.key.pub"), " carol\n")
		},
	},
	{name: "sign", line: signRollback + "$/a.writ", prepare: plain, alsoEnds: exists, done: signed(1, "a.writ")},
	{name: "cosign", line: cosign + "$/a.writ", prepare: withWrits, alsoEnds: "already holds a signature", done: signed(2, "a.writ")},
	{
		name: "cosign of several", line: cosign + "$/a.writ $/b.writ", prepare: withWrits, alsoEnds: "a person counts once",
		follow: func(s site, said string) string {
			wantText(s, said, "leave out the writs that you have signed")
			return cosign + "$/b.writ"
		},
		done: signed(2, "a.writ", "b.writ"),
	},

	{name: "backup", line: "backup $/backup.tar.gz -c", prepare: served, alsoEnds: exists, done: backupIsWhole},
	{
		name: "store backup", line: "store backup nightly -c", prepare: served, except: powerCut, // Pebble syncs the copy
		done: func(s site) { wantText(s, mustRun(s, "audit verify --store $/ledger-backups/nightly"), "SOUND") },
	},
	{
		name: "audit export", line: export, prepare: served, alsoEnds: exists,
		done: func(s site) { wantText(s, mustRun(s, "audit verify --export $/export"), "SOUND") },
	},
	{
		name: "audit report", line: "audit report --store $/ledger --from 2020-01-01 --until 2020-02-01 --out $/report", prepare: served,
		done: func(s site) {
			names, _ := filepath.Glob(s.Path("report/[a-z]*"))
			if len(names) != 2 || files.Stat(names[0]).Size() == 0 || files.Stat(names[1]).Size() == 0 {
				s.T.Errorf("the report has the files %q", names)
			}
		},
	},

	{
		name: "store copy", line: "store copy -c --to $/new.yaml --yes", prepare: beforeMove, between: writRunsOnceInEitherStore,
		done: func(s site) {
			sitetest.NoError(s.T, tryServing(s, "new.yaml"))
			writRanOnce(s)
		},
	},
	{
		name: "accept-rollback that only the views reveal", line: acceptRollback, prepare: rollBackLedgerAndMark,
		between: func(s site, _ interruption) { writRunsOnceIfServed(s, "writ.yaml") },
		done: func(s site) {
			serve(s)
			writRanOnce(s)
		},
	},
	{name: "accept-rollback after noes", line: acceptRollback, changesHost: true, prepare: rollBackAfterNoes, done: noesHold},
	{
		name: "restore", line: "restore $/backup.tar.gz -c --yes --within none", changesHost: true, alsoEnds: "there is a ledger in",
		prepare: loseMachineAfterNoes, done: noesHold,
	},
}

func plain(s site)      { install(s, "") }
func withTokens(s site) { install(s, "tokens_file: tokens.yaml") }

// served makes an installation whose ledger has events, and knows the policy.
func served(s site) {
	plain(s)
	serve(s)
}

func holds(is func(site) bool) func(site) {
	return func(s site) {
		if !is(s) {
			s.T.Error("the new state doesn't hold")
		}
	}
}

// moveAway follows the advice for files that exist.
func moveAway(line string, names ...string) func(site, string) string {
	return func(s site, said string) string {
		wantText(s, said, "move it away")
		remove(s, names...)
		return line
	}
}

func deleteToken(s site) {
	mustRun(s, firstSetup)
	s.Load(s.Path("writ.yaml"))

	owner, name, _ := strings.Cut(s.Conf.Host.Proxmox.TokenID, "!")
	_, err := s.Sim.AddToken("root@pam!admin", pvesim.Token{Secret: "secret"})
	sitetest.NoError(s.T, err)
	callAsAdministrator(s, "DELETE", "/access/users/"+owner+"/token/"+name)
}

// isSetUp checks that there is one ledger, and that the service's credentials work.
func isSetUp(s site) {
	ledgers := 0
	sitetest.NoError(s.T, filepath.WalkDir(s.Dir(), func(_ string, e fs.DirEntry, err error) error {
		if err == nil && e.Name() == "writ-ledger" {
			ledgers++
		}
		return err
	}))
	if ledgers != 1 {
		s.T.Errorf("there are %d ledgers", ledgers)
	}

	wantText(s, read(s, "policy.yaml"), "\n  alice:")
	serve(s)
	if _, _, err := s.Service.Host.Access.ReadAccess(s.T.Context(), func(string) {}); err != nil {
		s.T.Errorf("the service can't read the host: %v", err)
	}
	if _, err := s.Service.Host.ForeignAttempts(s.T.Context(), func(string) bool { return false }); err != nil {
		s.T.Errorf("the service user doesn't work: %v", err)
	}
}

// isUndone checks that the service has no user, role or secret left. An interrupted setup may leave its own token, which expires.
func isUndone(s site) {
	if users := s.Sim.UserConfig(); strings.Contains(users, "@pve") || strings.Contains(users, "role:") {
		s.T.Errorf("the host still has:\n%s", users)
	}

	s.Load(s.Path("writ.yaml"))
	for _, path := range []string{s.Conf.Host.Proxmox.TokenSecretFile, s.Conf.Host.Proxmox.PasswordFile} {
		if !files.Missing(path) {
			s.T.Errorf("%s holds a useless secret", path)
		}
	}
}

// withRemoteService starts a service in another folder, which the interruptions spare. Logins are stored in the site's folder.
func withRemoteService(s site) {
	remote := newStockSite(s.T)
	served(remote)
	write(s, "remote-url", remote.Service.URL)
	s.T.Setenv("XDG_CONFIG_HOME", s.Path("settings"))
}

// withRunningService starts the site's service on a ledger in another folder, which the interruptions spare.
func withRunningService(s site) {
	plain(s)
	remote := newStockSite(s.T)
	sitetest.NoError(s.T, os.Rename(s.Path("ledger"), remote.Path("ledger")))
	write(s, "writ.yaml", strings.Replace(read(s, "writ.yaml"), "path: ledger", "path: "+remote.Path("ledger"), 1))

	remote.Load(s.Path("writ.yaml"), os.Environ()...)
	remote.Start()
	write(s, "remote-url", remote.Service.URL)
}

func isLoggedIn(s site) bool {
	ok, _ := run(s, "ops ls")
	return ok && files.Stat(s.Path(loginFile)).Mode() == 0o600
}

func tokenWorks(s site) bool {
	secret := strings.TrimSpace(read(s, "ben.token"))
	secret = secret[strings.LastIndex(secret, "/sign-in/")+1:]
	return strings.Contains(read(s, "tokens.yaml"), op.DigestOf([]byte(strings.TrimPrefix(secret, "sign-in/"))).String())
}

func clientWorks(s site) bool {
	s.Load(s.Path("writ.yaml"))
	file, err := s.Conf.ReadGatewayClients()
	sitetest.NoError(s.T, err)

	_, secret, _ := strings.Cut(strings.TrimSpace(read(s, "ci.token")), "=")
	return len(file.Clients) == 1 && file.Clients[0].SHA256 == op.DigestOf([]byte(secret))
}

// noUselessFile checks that a command has left its file exactly if the secret works. Only a crash may leave a useless one.
func noUselessFile(name string, works func(site) bool) func(site, interruption) {
	return func(s site, how interruption) {
		if how != kill && how != powerCut && !files.Missing(s.Path(name)) && !works(s) {
			s.T.Errorf("%s holds a useless secret", name)
		}
	}
}

// removeUseless follows the advice for a file that exists, unless its secret works.
func removeUseless(line, name string, works func(site) bool) func(site, string) string {
	return func(s site, said string) string {
		wantText(s, said, "move it away")
		if works(s) {
			return ""
		}
		remove(s, name)
		return line
	}
}

const draftRole = "  draft: {holders: [alice], quorum: 1, max_lifetime: 1h, resolve: true}\n"

func withDraft(s site) {
	served(s)
	write(s, "policy.yaml", read(s, "policy.yaml")+draftRole)
}

func policyLoads(s site, _ interruption) {
	if config.PolicyOrNil(s.Path("policy.yaml")) == nil {
		s.T.Errorf("the policy is invalid:\n%s", read(s, "policy.yaml"))
	}
}

// signAs signs a rollback with a person's key.
func signAs(s site, person string) {
	line := strings.NewReplacer("alice.key", person+".key", "--audience lab/3f9c2ab41d6e4a70", "").Replace(signRollback)
	mustRun(s, line+"$/"+person+".writ")
}

// bobIsOut checks that the service rejects bob's signature.
func bobIsOut(s site) {
	if s.Service == nil {
		serve(s)
	}

	signAs(s, "bob")
	if ok, said := run(s, "submit -s $/bob.writ"); ok || !strings.Contains(said, "key") {
		s.T.Errorf("bob's writ:\n%s", said)
	}
}

func draftIsKept(s site) {
	wantText(s, read(s, "policy.yaml.draft"), draftRole)
	bobIsOut(s)
}

func withWrits(s site) {
	plain(s)
	mustRun(s, signRollback+"$/a.writ")
	mustRun(s, signRollback+"$/b.writ")
}

func signed(signatures int, names ...string) func(site) {
	return func(s site) {
		for _, name := range names {
			file, err := writfile.ReadFile(s.Path(name))
			sitetest.NoError(s.T, err)
			if got := len(file.Signatures()); got != signatures {
				s.T.Errorf("%s has %d signatures, want %d", name, got, signatures)
			}
		}
	}
}

func backupIsWhole(s site) {
	f, err := os.Open(s.Path("backup.tar.gz"))
	sitetest.NoError(s.T, err)
	defer f.Close()

	_, err = archive.Check(s.T.Context(), f)
	sitetest.NoError(s.T, err)
}
