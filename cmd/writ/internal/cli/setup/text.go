package setup

import (
	"cmp"
	_ "embed"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/hostchoice"
)

//go:embed init_config.yaml
var initConfig string

//go:embed init_policy.yaml
var initPolicy string

// credentialsFolder holds secrets that systemd passes to a packaged service (LoadCredential).
const credentialsFolder = "credentials"

// fill returns the replacements in both templates.
func (f initFlags) fill(ledger string) *strings.Replacer {
	state, secrets := "", ""
	if f.state != "" {
		state, secrets = f.state+"/", credentialsFolder+"/"
	}

	host := f.host
	if f.pvesim == "" {
		on := namesOnHost(ledger)
		host = config.Proxmox{
			URL: cmp.Or(f.url, "https://127.0.0.1:8006"), TokenID: on.reader, TokenSecretFile: secrets + "proxmox-token-secret",
			User: on.launcher, PasswordFile: secrets + "proxmox-password", RolePrefix: on.roles,
		}
	}

	self := noGuestOfItsOwn
	if f.within != "" {
		self = "self:\n  guests: [" + f.within + "]\n"
	}

	return strings.NewReplacer(
		noGuestOfItsOwn, self,
		"@url@", host.URL, "@nodes@", nodesSection(host.Nodes), "@certificate@", certificateSection(host),
		"@state@", state, "@secrets@", secrets, "@store@", storeSection(f.db, state),
		"@agent@", f.agent, "@audience@", f.agent+"/"+ledger, "@listen@", config.DefaultListen,
		"@reader@", host.TokenID, "@reader_secret@", yamlText(host.TokenSecretFile),
		"@launcher@", launcherSection(host.User, yamlText(host.PasswordFile), f.sharedToken), "@roles@", host.RolePrefix,
	)
}

// noGuestOfItsOwn is the template's section about the service's own guest.
const noGuestOfItsOwn = "# self:\n#   guests: [qemu/100]\n"

// yamlText quotes a path for YAML if necessary.
func yamlText(path string) string {
	if strings.ContainsFunc(path, func(r rune) bool {
		return !strings.ContainsRune("/._-", r) && !unicode.IsLetter(r) && !unicode.IsDigit(r)
	}) {
		return strconv.Quote(path)
	}
	return path
}

// nodesSection returns the nodes' addresses as configuration.
func nodesSection(nodes map[string]string) string {
	if len(nodes) == 0 {
		return "# nodes:\n    #   pve1: https://pve1.example:8006"
	}
	text := "nodes:"
	for _, name := range slices.Sorted(maps.Keys(nodes)) {
		text += "\n      " + name + ": " + nodes[name]
	}
	return text
}

// certificateSection returns the host's certificate as configuration.
func certificateSection(host config.Proxmox) string {
	switch {
	case host.CAFile != "":
		return "ca_file: " + yamlText(host.CAFile)
	case len(host.Fingerprints) > 0:
		return `fingerprints: ["` + strings.Join(host.Fingerprints, `", "`) + `"]`
	}
	return hostchoice.UnknownCertificate
}

// hostNames are the names of a service's token, user and roles on its host.
type hostNames struct{ reader, launcher, roles string }

// namesOnHost returns names that are unique to a ledger: services on one cluster must not share
// rights, and the service user's tokens are the host's memory of one ledger. They are short because
// user.cfg, whose size is limited, contains them for every attempt.
func namesOnHost(ledger string) hostNames {
	short := ledger[:8]
	return hostNames{reader: "writ@pve!look-" + short, launcher: "writ-" + short + "@pve", roles: "Writ-" + short + "-"}
}

// launcherSection returns the service user as configuration.
func launcherSection(user, passwordFile string, shared bool) string {
	off := ""
	if shared {
		off = "# "
	}
	return `    # The service user, user@realm, and a file with only its password, or
    # WRIT_HOST_PROXMOX_PASSWORD. It creates an API token for each attempt, so that lost calls
    # can be voided. It must only serve this ledger. Without these two lines every request uses the
    # token above, and more operations need manual resolution after a crash.
    ` + off + "user: " + user + `
    ` + off + "password_file: " + passwordFile
}

// storeSection returns the ledger's place as configuration.
func storeSection(db config.EventStoreDB, state string) string {
	if db.Connection == "" {
		return `  embedded:
    # The ledger. Back it up, and never run a copy of it.
    path: ` + state + config.LedgerFolder
	}
	lines := []string{
		"  eventstoredb:", "    # The ledger, and the user for it. No credentials in the connection string.",
		fmt.Sprintf("    connection: %q", db.Connection),
	}
	if db.Username != "" {
		lines = append(lines, fmt.Sprintf("    username: %q", db.Username))
	}
	if db.PasswordFile != "" {
		lines = append(lines, fmt.Sprintf("    password_file: %q", db.PasswordFile))
	}
	lines = append(lines, "    # How long the leader may be silent before a standby takes over.", "    # lease: 30s")
	return strings.Join(lines, "\n")
}

// next lists the remaining steps before an operation can run.
func (m initResult) next() []string {
	var steps []string
	if m.Host == "" {
		steps = append(steps, "say in "+m.Config+" how to reach the host: url, and ca_file or fingerprints")
	}
	if m.Person == "" {
		steps = append(steps, "make keys (writ keygen), enrol people in the policy, and check it: writ policy check "+files.ShellQuote(m.Policy))
	}
	named := ""
	if m.Config != config.FileName {
		named = " --config " + files.ShellQuote(m.Config)
	}
	if !m.simulated {
		steps = append(steps, "writ doctor"+named+" prints the commands that make users, roles and tokens on the host")
	}
	return append(steps, "writ serve"+named)
}
