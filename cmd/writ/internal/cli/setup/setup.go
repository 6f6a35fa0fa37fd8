package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/writ-pve/writ/cmd/writ/internal/cli/doctor"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/policychange"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
	"github.com/writ-pve/writ/cmd/writ/internal/standingpreset"
)

const setupLong = `Sets writ up for a Proxmox VE host. On a node it asks for an administrator's password, your name,
whether the recycle bin empties itself, and a passphrase for your key. Elsewhere it also asks for the
host. The password is not stored, and is only sent once you have confirmed the host's certificate.

It then shows a summary, from which you can change a default or see every detail. Once you agree, it
creates users, rights and a test guest, and starts the service with page and gateway. With a
certificate that phones trust, it shows a QR code for your passkey.

Run it again to change an answer, or to renew the standing order for your clicks. With a flag such as
--recycle-bin it only changes that, and only needs the password to change the host.

Every question has a flag. In a script, add --yes, or setup only shows its changes. It then asks
nothing, signs nothing without --empty-bin, and opens no port without a flag for it. If no flag
answers a question, a new policy has no recycle bin, and you start the service yourself.

With --undo it removes what it created on the host, unless an operation or a fence still needs it:
users, tokens, roles, and the virtual machine for the first request if it is unchanged. Run it twice.
While the service is running, it names the firewall's rules and the tools that depend on the gateway,
offers to keep the guests in the recycle bin, and exits with 1. For the rest, stop the
service. The ledger stays.`

type setupFlags struct {
	config                  string
	url, fingerprint        string
	within                  string
	person, key, vmids      string
	admin, adminPassword    string
	adminToken, adminSecret string
	yes, noGuest, undo      bool
	start                   string

	recycleBin, approveStop, completePolicy string
	wipeRights, emptyBin                    string
	certificate, certificateKey, name       string
	gatewayURL                              string
	pagePort, gatewayPort                   int
	changeName, renew                       bool
	notices, noticesSecret, seals, events   string
	mailServer, mailUser, mailFrom          string

	requestAgain string
	policy       policychange.Options

	route  *pageRoute // what --certificate names
	amends bool       // the flags change some answers of an earlier run
}

// asks reports whether setup asks questions that scripts of earlier versions don't expect.
func (f setupFlags) asks(c *console.Console) bool { return c.CanAsk() && !f.yes }

// findsSelf reports whether setup looks for the guest that it runs in. With --start it runs in a container, whose network
// devices aren't the guest's.
func (f setupFlags) findsSelf(c *console.Console) bool {
	return f.asks(c) && f.within == "" && f.start == ""
}

// guided reports whether setup goes beyond the host's rights and a first key.
func (f setupFlags) guided(c *console.Console) bool { return f.asks(c) || f.hasAnswers() }

func (f setupFlags) hasAnswers() bool {
	hasPort := f.pagePort != 0 || f.gatewayPort != 0
	forPolicy := cmp.Or(f.recycleBin, f.emptyBin, f.approveStop, f.completePolicy, string(f.policy.LoadDraft))
	return hasPort || cmp.Or(forPolicy, f.certificate, f.notices, f.seals, f.events) != ""
}

func (f setupFlags) hasLogin() bool { return f.adminToken != "" || f.adminPassword != "" }

func (f *setupFlags) registerAnswers(fl *pflag.FlagSet) {
	fl.StringVar(&f.recycleBin, "recycle-bin", "", "how long removed guests can be kept, such as 14d, or none")
	fl.StringVar(&f.emptyBin, "empty-bin", "",
		"whether guests that you remove are destroyed after that time without approval: yes signs or renews a standing order, no voids it")
	fl.StringVar(&f.requestAgain, "request-again", "", "whether to request the guests again that a longer recycle bin strands: yes or no")
	f.policy.Register(fl)
	fl.StringVar(&f.approveStop, "approve-stop", "", "whether stopping or rebooting a guest needs approval: yes or no")
	fl.StringVar(&f.completePolicy, "complete-policy", "",
		"whether to add the classes, topics and storages that the policy lacks: yes or no")
	fl.StringVar(&f.wipeRights, "wipe-rights", "",
		"whether writ gets the rights to wipe pools, which are nearly an administrator's: "+
			"yes or no (default: unchanged, at first no)")

	fl.StringVar(&f.certificate, "certificate", "",
		"turn on page and gateway, with a certificate from: tailscale, node, own, a file, a proxy's https:// address, or none")
	fl.StringVar(&f.certificateKey, "certificate-key", "", "file with the certificate's private key (default: found beside it)")
	fl.StringVar(&f.name, "name", "", "this machine's name in the certificate, if that has several or a wildcard")
	fl.BoolVar(&f.changeName, "change-name", false, "move the page to another address, although people's passkeys stop working")
	fl.StringVar(&f.gatewayURL, "gateway-url", "", "the proxy's address for the gateway (default: its name, with port 8443)")
	fl.IntVar(&f.pagePort, "page-port", 0, "port of the page (default: the first free one from 7420)")
	fl.IntVar(&f.gatewayPort, "gateway-port", 0, "port of the gateway (default: the first free one from 8006)")
	fl.BoolVar(&f.renew, "renew-certificate", false, "only renew the service's copy of the certificate, as a package's timer does")

	fl.StringVar(&f.notices, "notices", "", "where notices go: ntfy, the address of an ntfy topic, a mail address, or none")
	fl.StringVar(&f.seals, "seals", "", "mail address of an auditor, who gets the daily seal and changes of the policy, or none")
	fl.StringVar(&f.events, "events", "", "turn on the event stream for EventStoreDB clients, and print how to connect: yes, a port, or no")
	fl.StringVar(&f.noticesSecret, "notices-secret-file", "", "file with the token of ntfy, or the password of --mail-user")
	fl.StringVar(&f.mailServer, "mail-server", "", "host and port of the mail server (default: localhost:25)")
	fl.StringVar(&f.mailUser, "mail-user", "", "user name at the mail server")
	fl.StringVar(&f.mailFrom, "mail-from", "",
		"sender of the mail (default: --mail-user if that is an address, or else the recipient)")
}

// checkAnswerFlags rejects flags that would be ignored.
func checkAnswerFlags(cmd *cobra.Command) error {
	isGiven := func(flag string) bool {
		return cmd.Flags().Changed(flag) || (flag == "notices" && cmd.Flags().Changed("seals"))
	}
	for main, others := range map[string][]string{
		"certificate": {"certificate-key", "name", "change-name", "gateway-url"},
		"notices":     {"notices-secret-file", "mail-server", "mail-user", "mail-from"},
	} {
		if given := console.Given(cmd, others...); len(given) > 0 && !isGiven(main) {
			return console.Usagef("%s goes with --%s", given[0], main)
		}
	}
	for _, flag := range []string{"certificate", "notices", "seals", "events", "page-port", "gateway-port"} {
		if err := console.OneOf(cmd, "start", flag); err != nil {
			return err
		}
	}
	if err := console.OneOf(cmd, "undo", "renew-certificate"); err != nil {
		return err
	}
	return console.NotEmpty(cmd,
		"recycle-bin", "empty-bin", "approve-stop", "complete-policy", "wipe-rights", "certificate", "notices", "seals", "events")
}

// A setupResult is the output of setup.
type setupResult struct {
	Config string   `json:"config"`
	Policy string   `json:"policy"`
	Guest  int      `json:"guest,omitempty"` // for the first order
	Next   []string `json:"next"`            // commands

	Page     string   `json:"page,omitempty"`
	Gateway  string   `json:"gateway,omitempty"`
	Events   string   `json:"events,omitempty"` // the connection string, with its password
	Warnings []string `json:"warnings,omitempty"`

	policychange.Effect
	standingpreset.Result // for clicks

	afterStart []string // commands that need the running service
}

func newSetupCmd(a *app) *cobra.Command {
	var f setupFlags
	cmd := &cobra.Command{
		Use: "setup", Short: "Set writ up for a Proxmox VE host, step by step", Long: setupLong,
		Example: `  sudo writ setup
  sudo writ setup --recycle-bin 30d
  sudo writ setup --events yes
  writ setup --config writ.yaml --url https://pve1.example:8006 \
      --admin-token root@pam!setup --admin-token-secret-file secret`,
		Args: console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := f.checkLogin(cmd); err != nil {
				return err
			}
			if err := checkAnswerFlags(cmd); err != nil {
				return err
			}
			if err := a.checkAnswers(cmd.Context(), f); err != nil {
				return err
			}

			if f.renew {
				return a.renewCertificate(cmd.Context(), f.config)
			}
			if f.undo {
				return a.undo(cmd.Context(), f)
			}
			return a.setup(cmd.Context(), f)
		},
	}

	fl := cmd.Flags()
	fl.StringVar(&f.config, "config", config.DefaultPath(),
		"configuration file, created if it doesn't exist; $"+config.PathVariable+" changes the default")
	fl.StringVar(&f.url, "url", "", "address of one node's API, such as https://pve1.example:8006")
	fl.StringVar(&f.fingerprint, "fingerprint", "", "SHA-256 fingerprint of its certificate, which is then not asked about")
	fl.StringVar(&f.within, "within", "", "guest of the cluster in which the service runs, such as qemu/100: no operation can touch it")
	fl.StringVar(&f.person, "person", "", "who may order things, by the name in the policy (default: your login name)")
	fl.StringVar(&f.key, "key", "", "their public key, as a file or as the line in it (default: ~/.ssh/id_ed25519.pub)")
	fl.StringVar(&f.vmids, "vmids", allGuests, "guests that they may order things for, as a number or range")
	f.registerLogin(fl)
	fl.BoolVar(&f.yes, "yes", false, "make the changes without asking")
	fl.BoolVar(&f.undo, "undo", false, "remove what setup made on the host")
	fl.BoolVar(&f.noGuest, "no-guest", false, "make no virtual machine to try the first request on")
	fl.StringVar(&f.start, "start", "",
		"commands that start the service, one a line, if they differ from the usual ones; they are shown at the end")
	f.registerAnswers(fl)
	return cmd
}

func (a *app) setup(ctx context.Context, f setupFlags) error {
	err := a.setupAll(ctx, f)
	if err != nil && ctx.Err() != nil {
		if files.Stat(f.config) == nil {
			a.Say("Interrupted. Nothing was written.")
		} else {
			a.Say("Interrupted. The changes so far are kept: run writ setup again to continue.")
		}
		return console.ExitWith(console.ExitFailed)
	}
	return err
}

func (a *app) setupAll(ctx context.Context, f setupFlags) error {
	if err := a.checkFlags(ctx, &f); err != nil {
		return err
	}

	login := &hostLogin{app: a, f: f}
	defer login.leave()
	if err := a.setupFiles(ctx, f, login); err != nil {
		return err
	}
	c, err := config.Load(f.config, os.Environ())
	if err != nil {
		return err
	}

	// A secret that this user may not read is not lost, and must not be replaced at the host.
	_, unread := pvehost.Settings(c)
	for _, e := range unread {
		if errors.Is(e, fs.ErrPermission) {
			return e
		}
	}

	if f.guided(a.Console) {
		return a.guideThrough(ctx, c, f, login)
	}

	key, err := a.setupPolicy(ctx, c, f)
	if err != nil {
		return err
	}

	r := setupResult{Config: f.config, Policy: c.Policy.Path}
	host, err := login.at(ctx, c)
	if err != nil {
		return err
	}
	if err := a.setupNodes(ctx, f.config, c.Host.Proxmox, host); err != nil {
		return err
	}
	if err := a.setupHost(ctx, c, host, f); err != nil {
		return err
	}
	if !f.noGuest {
		if r.Guest, err = a.makeFirstGuest(ctx, host); err != nil {
			return err
		}
	}
	login.leave()

	if err := doctor.Run(ctx, a.Console, doctor.Options{Config: f.config}); err != nil {
		return err
	}
	r.Next = append(startCommands(f), firstRequest(r.Guest, key)...)
	if r.Warnings, err = a.warnOfIgnoredFlags(c, f); err != nil {
		return err
	}
	return a.Show(r, r.text)
}

// firstRequest returns the commands that destroy the test guest.
func firstRequest(guest int, key string) []string {
	if guest == 0 {
		return nil
	}
	return []string{fmt.Sprintf("writ request --qemu %d --reason 'my first request'", guest), "writ approve ID --key " + key}
}

const firstGuestText = "\nThe guest %d was made for this. writ request prints the ID.\n"

func (r setupResult) headline() string {
	if len(r.Warnings) > 0 {
		return "writ is set up, but read the warnings above."
	}
	return "All is set up."
}

func (r setupResult) text(w io.Writer) {
	fmt.Fprintf(w, "\n%s Next:\n\n", r.headline())
	for _, command := range r.Next {
		fmt.Fprintf(w, "  %s\n", command)
	}
	if r.Guest != 0 {
		fmt.Fprintf(w, firstGuestText, r.Guest)
	}
}
