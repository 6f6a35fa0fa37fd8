package pvehost

import (
	"context"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
	"github.com/writ-pve/writ/domain/op"
)

// Flags name a host to read: that of a configuration, or one with an API token, for which the role
// PVEAuditor is enough.
type Flags struct {
	Config, url, tokenID, tokenSecretFile, caFile string
	fingerprints                                  []string

	urlFlag string
	front   *inventory.FrontChoice // so that a command that opens the host again doesn't wait for a silent node again
}

// Register adds the flags to a command.
func (f *Flags) Register(cmd *cobra.Command) { f.register(cmd, "url") }

// TakeDefault uses the machine's configuration unless the flags name a host.
func (f *Flags) TakeDefault() {
	hasToken := f.tokenID != "" || f.tokenSecretFile != ""
	hasTrust := f.caFile != "" || len(f.fingerprints) > 0
	if f.Given() || hasToken || hasTrust {
		return
	}
	if path := config.DefaultPath(); files.Stat(path) != nil {
		f.Config = path
	}
}

// RegisterBesideService adds the flags to a command whose --url is the service. The host is
// --host-url.
func (f *Flags) RegisterBesideService(cmd *cobra.Command) { f.register(cmd, "host-url") }

func (f *Flags) register(cmd *cobra.Command, urlFlag string) {
	f.urlFlag, f.front = urlFlag, inventory.NewFrontChoice()
	with := "with --" + urlFlag + ": "
	fl := cmd.Flags()
	fl.StringVar(&f.Config, "config", "", "read the target from the host of this configuration file")
	fl.StringVar(&f.url, urlFlag, "", "read the target from this Proxmox VE node, such as https://pve1.example:8006")
	fl.StringVar(&f.tokenID, "token-id", "", with+"API token, user@realm!name; the role PVEAuditor is enough")
	fl.StringVar(&f.tokenSecretFile, "token-secret-file", "", with+"file with the token's secret")
	fl.StringVar(&f.caFile, "ca-file", "", with+"certificate authority of the node, in place of the system's")
	fl.StringSliceVar(&f.fingerprints, "fingerprint", nil, with+"SHA-256 of the node's certificate, as Proxmox VE shows it")
}

// Given reports whether a host is named.
func (f Flags) Given() bool { return f.Config != "" || f.url != "" }

// Check validates the combination of flags.
func (f Flags) Check(cmd *cobra.Command) error {
	withURL := console.Given(cmd, "token-id", "token-secret-file", "ca-file", "fingerprint")
	switch {
	case f.Config != "" && (f.url != "" || len(withURL) > 0):
		return console.Usagef("--config says how to reach the host: leave --%s and what goes with it out", f.urlFlag)
	case f.url == "" && len(withURL) > 0:
		return console.Usagef("%s goes with --%s only", withURL[0], f.urlFlag)
	case f.url != "" && (f.tokenID == "" || f.tokenSecretFile == ""):
		return console.Usagef("--%s needs --token-id and --token-secret-file: a token with the role PVEAuditor is enough", f.urlFlag)
	}
	return nil
}

// Open returns a host for reading. It doesn't connect yet.
func (f Flags) Open() (*proxmox.Host, error) {
	return f.open(true)
}

// OpenToWrite returns a host for changing the configuration of guests, as the service user if there
// is one.
func (f Flags) OpenToWrite() (*proxmox.Host, error) {
	return f.open(false)
}

func (f Flags) open(forSigner bool) (*proxmox.Host, error) {
	if f.Config != "" {
		return f.openConfigured(forSigner)
	}

	secret, err := files.ReadToken(f.tokenSecretFile)
	if err != nil {
		return nil, fmt.Errorf("--token-secret-file: %w", err)
	}
	authorities, err := files.ReadCertificates(f.caFile)
	if err != nil {
		return nil, fmt.Errorf("--ca-file: %w", err)
	}

	host, err := proxmox.New(proxmox.Config{
		BaseURL:      f.url,
		TokenID:      f.tokenID,
		Secret:       api.Secret(secret),
		CAPEM:        authorities,
		Fingerprints: f.fingerprints,
		ForSigner:    forSigner,
		Dial:         localenv.Dial,
	}, nil)
	return host, renamed(err, map[string]string{
		"BaseURL": "--" + f.urlFlag, "TokenID": "--token-id", "Secret": "--token-secret-file", "CAPEM": "--ca-file",
		"Fingerprints": "--fingerprint",
	})
}

func (f Flags) openConfigured(forSigner bool) (*proxmox.Host, error) {
	c, err := config.Load(f.Config, os.Environ())
	if err != nil {
		return nil, err
	}

	var host *proxmox.Host
	if forSigner {
		host, err = OpenReader(c)
	} else {
		host, err = Open(c, nil)
	}
	if err == nil && f.front != nil {
		host.ChooseFrontAtFirstUse(f.front)
	}
	return host, err
}

// FindNode returns the node of a guest.
func FindNode(ctx context.Context, host *proxmox.Host, g op.Guest, node string) (string, error) {
	flag := "--" + string(g.Type)
	found, ok, err := host.FindGuest(ctx, g.VMID)
	switch {
	case err != nil:
		return "", err
	case !ok:
		return "", fmt.Errorf("%s %d: the host has no such guest, "+
			"or the token may not see it (it needs VM.Audit on /vms/%d)", flag, g.VMID, g.VMID)
	case found.Guest.Type != g.Type:
		return "", console.Usagef("%s %d: the host has a guest of type %s under this VMID: use --%s if it is the one you mean", flag,
			g.VMID, found.Guest.Type, found.Guest.Type)
	case node != "" && node != found.Node:
		return "", fmt.Errorf("--node %s: the guest is on %s: leave --node out, or look again", node, found.Node)
	}
	return found.Node, nil
}
