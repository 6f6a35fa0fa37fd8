// Package doctor checks everything that a service needs, and says how to fix what is wrong. It changes nothing.
package doctor

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/changefiles"
	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/tracing"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/checkup"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
	"github.com/writ-pve/writ/cmd/writ/internal/trustfiles"
	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/op"
)

// Options name the service to check.
type Options struct {
	Config string
	Client apiclient.Flags
	All    bool // list the checks that pass on a terminal, too

	// askAttention adds the running service's list of problems. Setup omits that list, which may still show what setup has just
	// repaired.
	askAttention bool
}

// The results of checks.
type (
	State   = checkup.State
	Finding = checkup.Finding
)

// The states.
const (
	OK   = checkup.OK
	Warn = checkup.Warn
	Fail = checkup.Fail
)

// A Diagnosis is the output of doctor.
type Diagnosis struct {
	OK     bool      `json:"ok"` // nothing fails
	Checks []Finding `json:"checks"`
	// Commands set up the host, as root on any node. Empty if nothing is missing.
	Commands []string `json:"commands"`
	// FromNothing means that the host's access control couldn't be read, so Commands assume a host
	// without anything of writ.
	FromNothing bool `json:"from_nothing"`

	looking     bool // the policy allows nothing, so Commands only give access for reading
	commonRoles bool // another ledger may use the same names of roles
}

func (d *Diagnosis) add(state State, check, remedy, format string, args ...any) {
	d.Checks = append(d.Checks, Finding{Check: check, State: state, Found: fmt.Sprintf(format, args...), Remedy: remedy})
}

func (d *Diagnosis) ok(check, format string, args ...any) { d.add(OK, check, "", format, args...) }

// A doctor checks one service.
type doctor struct {
	conf      *config.Config
	options   Options
	now       func() time.Time
	host      *proxmox.Host
	progress  func(what string)
	diagnosis Diagnosis

	classes         map[op.Class]access.Reach // that the policy allows
	lifetime        time.Duration             // the maximum lifetime of signed files
	hostUnavailable bool                      // the host could not be asked

	tokenRefused   bool // the host rejects the API token
	serviceAnswers bool

	certificates []*x509.Certificate // the service's own, as far as they are checked

	missingFiles []*pvehost.FileError // missing or unreadable files with secrets
}

// shared returns the checks that the service makes, too.
func (dr *doctor) shared() *checkup.Checkup {
	return &checkup.Checkup{
		Conf: dr.conf, Host: dr.host, Trust: trustfiles.New(dr.conf), Classes: dr.classes, Now: dr.now, Progress: dr.progress,
		Report: func(f Finding) {
			if !slices.Contains(dr.diagnosis.Checks, f) { // several nodes can have one address
				dr.diagnosis.Checks = append(dr.diagnosis.Checks, f)
			}
		},
	}
}

// fileMissing reports whether the file of a key can't be read.
func (dr *doctor) fileMissing(key string) bool {
	return slices.ContainsFunc(dr.missingFiles, func(e *pvehost.FileError) bool { return e.Key == key })
}

// needsNewSecret reports whether a secret has to be created, because it is missing or rejected.
func (dr *doctor) needsNewSecret() bool {
	return dr.tokenRefused || dr.lacks(pvehost.TokenFileKey) || dr.lacks(pvehost.PasswordFileKey)
}

// lacks reports whether the file of a key doesn't exist or is invalid. One that this user may not
// read does exist.
func (dr *doctor) lacks(key string) bool {
	return slices.ContainsFunc(dr.missingFiles, func(e *pvehost.FileError) bool {
		return e.Key == key && !errors.Is(e, fs.ErrPermission)
	})
}

// open reads the configuration. If secrets are missing, the diagnosis says how to create them.
func open(c *console.Console, o Options) (*doctor, func(), error) {
	cfg, err := config.Load(o.Config, os.Environ())
	if err != nil {
		return nil, nil, err
	}
	access, lacking := pvehost.Settings(cfg)
	host, err := pvehost.New(access, nil)
	if err != nil {
		return nil, nil, err
	}
	line := newWaitLine(c)
	dr := &doctor{
		conf:         cfg,
		options:      o,
		now:          c.Now,
		host:         host,
		missingFiles: lacking,
		progress:     line.show,
		diagnosis:    Diagnosis{Checks: []Finding{}, Commands: []string{}},
	}
	return dr, func() { line.end(); host.Close() }, nil
}

// Run checks everything and prints the diagnosis.
func Run(ctx context.Context, c *console.Console, o Options) error {
	dr, done, err := open(c, o)
	if err != nil {
		return err
	}

	// Check the policy first, because it determines what the service needs.
	policy := dr.checkPolicy()
	ctx = dr.skipSilentNodes(ctx)
	dr.checkHost(ctx)
	dr.checkRights(ctx)
	dr.checkUserConfig(ctx)
	dr.diagnosis.Checks = append(dr.diagnosis.Checks, policy...)

	dr.checkLogins(ctx)
	dr.checkListening()
	dr.checkOwnPorts(ctx)
	dr.checkReadable(ctx)
	dr.checkOwnCertificates()
	dr.checkPage(ctx)
	dr.checkChanges(ctx)
	dr.checkTraces(ctx)
	dr.checkLedger(ctx)
	dr.checkStandingOrders(ctx)
	dr.checkOldKeeps(ctx)
	dr.checkAttention(ctx)
	done()
	if err := ctx.Err(); err != nil {
		return err
	}

	dr.diagnosis.OK = !slices.ContainsFunc(dr.diagnosis.Checks, func(o Finding) bool { return o.State == Fail })
	colours, brief := palette(console.IsColoured(c.Out)), console.IsTerminal(c.Out) && !o.All
	return c.ShowCheck(dr.diagnosis, dr.diagnosis.OK, func(w io.Writer) { dr.diagnosis.text(console.SafeWriter{W: w}, colours, brief) })
}

const doctorLong = `Checks everything that a service needs, changes nothing, and reports each finding with what to
do: the host's API, version and certificates; quorum, clocks and task history of the nodes; the
service user with its roles and tokens; missing and unnecessary privileges; whether guests, disks
and backups can really be read; the policy and keys that expire soon; files that the service can't
read; its certificates, and whether serve.url leads to it; the ledger and its disk. At the
end it prints the pveum commands that grant exactly the privileges that the policy needs.

With --bypass it lists who can destroy guests without a writ: every user, group member and API
token of the cluster, with path and role. Disabled and expired users are marked. The token needs
Sys.Audit on /access and Pool.Audit on /pool; the list says what it can't read. It then prints
firewall rules that close the host's own address to everyone but writ, the nodes and the address
in --emergency, and says who could undo them. It applies nothing.

If the service is running, doctor asks it instead of opening the ledger, and adds what it lists as
needing attention.

Exit code 0: nothing fails (there may be warnings), or with --bypass the list is complete.
Exit code 1: something fails, or the list is incomplete.`

// NewCommand returns the command doctor.
func NewCommand(c *console.Console) *cobra.Command {
	f := Options{askAttention: true}
	var bypass bool
	var emergency string
	cmd := &cobra.Command{
		Use:     "doctor",
		Short:   "Check host, rights, policy and ledger, and say what to do",
		Long:    doctorLong,
		Example: "  writ doctor --config writ.yaml\n  writ doctor --config writ.yaml --bypass --emergency 192.0.2.10",
		Args:    console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch address, err := parseEmergency(emergency); {
			case err != nil:
				return console.Usagef("%v", err)
			case bypass:
				return listBypass(cmd.Context(), c, f, address)
			case address.IsValid():
				return console.Usagef("--emergency needs --bypass")
			}
			return Run(cmd.Context(), c, f)
		},
	}

	fl := cmd.Flags()
	fl.BoolVar(&f.All, "all", false, "on a terminal, also list the checks that pass")
	config.RegisterFlag(fl, &f.Config)
	fl.BoolVar(&bypass, "bypass", false, "list who can destroy guests without a writ, and print firewall rules against that")
	fl.StringVar(&emergency, "emergency", "", "with --bypass: the IP `address` of one machine that may still reach the host itself")
	f.Client.Register(cmd)
	return cmd
}

// checkListening checks the files that the service needs to listen.
func (dr *doctor) checkListening() {
	events := dr.conf.Serve.EventsAccess()
	for _, f := range []struct {
		key    string
		read   func() error
		remedy string
	}{
		{"tokens_file", func() error { _, err := dr.conf.AllTokens(); return err }, "correct it; writ token create makes tokens"},
		{
			"tls", func() error { _, _, err := dr.conf.TLS.Load(slog.New(slog.DiscardHandler)); return err },
			"put certificate and key there; or take tls out, and listen on a loopback address",
		},
		{
			"clients.ca_file", func() error {
				return dr.conf.Clients.RequestCertificates(&tls.Config{MinVersion: tls.VersionTLS12})
			},
			"put the certificates of the clients' authorities there; or remove clients",
		},
		{
			"serve.events_password_file", func() error { _, err := events.Users(); return err },
			"write a password into it: " +
				"(umask 077; head -c 18 /dev/urandom | base64 > " + files.ShellQuote(events.PasswordFile) + ")\n" +
				"Without events_user and events_password_file, everyone who reaches the address can read complete writs",
		},
		{"serve.events_tls", func() error {
			_, err := events.TLS()
			return err
		}, "put certificate and key there; or take serve.events_tls out, and listen on a loopback address"},
		{
			"serve.proxmox_tls", func() error { _, _, err := dr.conf.LoadGatewayTLS(slog.New(slog.DiscardHandler)); return err },
			"put certificate and key there; or take serve.proxmox_tls out, and listen on a loopback address",
		},
		{
			"serve.proxmox_clients_file", func() error { _, err := dr.conf.ReadGatewayClients(); return err },
			"correct it; writ gateway client add names clients",
		},
	} {
		if err := f.read(); err != nil {
			dr.diagnosis.add(Fail, "listening", f.remedy, "%s: %v", f.key, err)
		}
	}

	if path := dr.conf.TokensFile; files.Missing(path) {
		dr.diagnosis.add(Warn, "listening", "create it with writ token create, or correct the path",
			"tokens_file: %s does not exist, so it lets no caller in", path)
	}
}

// checkChanges looks for gaps among the newest changes that passed the gateway.
func (dr *doctor) checkChanges(ctx context.Context) {
	const check = "changes"
	if dr.conf.Serve.ProxmoxListen == "" {
		return
	}
	folder := dr.conf.Serve.ProxmoxChanges
	page, err := changefiles.At(folder).List(ctx, change.Query{Limit: 500})
	if err != nil {
		dr.diagnosis.add(Fail, check, "let the service's user read and write the folder", "serve.proxmox_changes: %v", err)
		return
	}
	for _, c := range page.Changes {
		if c.Gap != nil {
			dr.diagnosis.add(Warn, check, "the ALARM in the service's log says why",
				"%s passed the gateway without being recorded, from %s until %s",
				console.Count(c.Gap.Missed, "change", "changes"), console.Time(c.Gap.From), console.Time(c.Gap.Until))
			return
		}
	}
	dr.diagnosis.ok(check, "those that pass the gateway are recorded in %s", folder)
}

// checkTraces checks the collector of traces, if configured.
func (dr *doctor) checkTraces(ctx context.Context) {
	const check = "traces"
	conf, on, err := dr.conf.Collector()
	if err != nil {
		dr.diagnosis.add(Fail, check, "put the file there, or take its key out of the configuration", "%v", err)
		return
	}
	if !on {
		return
	}
	dr.progress("the collector of traces")
	if err := tracing.Try(ctx, conf); err != nil {
		dr.diagnosis.add(Warn, check,
			"ops run without it; tracing.endpoint must accept OTLP over HTTP, most often at port 4318",
			"the collector rejects traces: %v", err)
		return
	}
	dr.diagnosis.ok(check, "%s accepts traces", conf.Endpoint)
}
