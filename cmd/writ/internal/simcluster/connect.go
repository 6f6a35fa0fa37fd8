package simcluster

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
)

// settings returns the keys below host.proxmox that connect to the cluster, with values in JSON,
// which is also YAML.
func (r Ready) settings() [][2]string {
	var all [][2]string
	add := func(key string, value any) {
		text, _ := json.Marshal(value) // marshaling strings cannot fail
		all = append(all, [2]string{key, string(text)})
	}
	add("url", r.URL)
	add("nodes", r.URLs)
	if r.CAFile != "" {
		add("ca_file", r.CAFile)
	}
	add("token_id", r.TokenID)
	add("token_secret_file", r.SecretFile)
	add("user", r.User)
	add("password_file", r.PasswordFile)
	add("role_prefix", proxmox.DefaultRolePrefix)
	return all
}

// environ returns the settings as shell variables.
func (r Ready) environ() string {
	var b strings.Builder
	b.WriteString("# How writ reaches the simulated cluster, for each shell that runs it.\n")
	for _, s := range r.settings() {
		value := s[1]
		var text string
		if json.Unmarshal([]byte(value), &text) == nil {
			value = text
		}
		fmt.Fprintf(&b, "export %sHOST_PROXMOX_%s='%s'\n", config.EnvPrefix, strings.ToUpper(s[0]), strings.ReplaceAll(value, "'", `'\''`))
	}
	return b.String()
}

// config returns a configuration with the settings.
func (r Ready) config() string {
	var b strings.Builder
	b.WriteString(`# A configuration for the simulated cluster. writ init --pvesim makes a ledger and a policy for it,
# and copies these settings. Each start of the cluster overwrites this file.
agent: lab
store: {embedded: {path: ledger}}
policy: {path: policy.yaml}
host:
  proxmox:
`)
	for _, s := range r.settings() {
		fmt.Fprintf(&b, "    %s: %s\n", s[0], s[1])
	}
	return b.String()
}

// FormerAddress returns the address of the cluster that last used a folder, or "". Existing clients
// expect it there.
func FormerAddress(dir string) string {
	c, err := config.Load(filepath.Join(dir, ConfigName), nil)
	if err != nil {
		return ""
	}
	u, err := url.Parse(c.Host.Proxmox.URL)
	if err != nil {
		return ""
	}
	return u.Host
}

// Await polls, because the cluster may still be starting.
const (
	pollInterval = 50 * time.Millisecond
	quietPolls   = 20  // then a message explains the wait
	maxPolls     = 400 // 20 s
)

// Await waits for the cluster of a folder and returns its settings.
func Await(ctx context.Context, dir string, say func(format string, args ...any)) (config.Proxmox, error) {
	for polls := 1; ; polls++ {
		p, err := reach(ctx, dir)
		if err == nil {
			return p, nil
		}
		switch polls {
		case quietPolls:
			say("Waiting for the simulated cluster of the folder %s", dir)
		case maxPolls:
			return p, fmt.Errorf("no simulated cluster answers for the folder %s: %w\nStart one: writ pvesim --dir %s",
				dir, err, files.ShellQuote(dir))
		}
		if err := (clock.System{}).Wait(ctx, pollInterval); err != nil {
			return p, fmt.Errorf("interrupted while waiting for the simulated cluster: %w", err)
		}
	}
}

// reach tries to connect once.
func reach(ctx context.Context, dir string) (config.Proxmox, error) {
	path := filepath.Join(dir, ConfigName)
	if _, err := os.Stat(path); err != nil {
		return config.Proxmox{}, files.Error("read", path, err)
	}
	c, err := config.Load(path, nil)
	if err != nil {
		return config.Proxmox{}, err
	}
	host, err := pvehost.OpenReader(c)
	if err != nil {
		return config.Proxmox{}, err
	}
	defer host.Close()
	return c.Host.Proxmox, host.CheckEndpoints(ctx)[0].Err
}

// Text prints how to use the cluster.
func (r Ready) Text(w io.Writer) {
	fmt.Fprintf(w, "A simulated Proxmox VE cluster is running; nothing it destroys was ever real.\n\n  url  %s\n", r.URL)
	for _, node := range slices.Sorted(maps.Keys(r.URLs)) {
		if r.URLs[node] != r.URL {
			fmt.Fprintf(w, "  url of %s  %s\n", node, r.URLs[node])
		}
		if r.Fingerprints[node] != "" {
			fmt.Fprintf(w, "  SHA-256 fingerprint of the certificate of %s:\n  %s\n", node, r.Fingerprints[node])
		}
	}

	fmt.Fprintln(w)
	const shown = 10
	for i, g := range r.Guests {
		if i == shown {
			fmt.Fprintf(w, "  and %d more guests\n", len(r.Guests)-shown)
			break
		}
		fmt.Fprintf(w, "  %-4s %d  %-10s on %s\n", g.Type, g.VMID, g.Name, g.Node)
	}

	fmt.Fprintf(w, `
To let writ act on it:  writ init --pvesim %s
As on a real host:      writ setup, with this url;
                        the password of root@pam is in %s
To end it:              Ctrl-C, or kill %d

`, files.ShellQuote(nearby(filepath.Dir(r.ConfigFile))), nearby(r.RootFile), os.Getpid())
}

// nearby shortens a path below the working folder.
func nearby(path string) string {
	here, err := os.Getwd()
	if err != nil {
		return path
	}
	if short, err := filepath.Rel(here, path); err == nil && filepath.IsLocal(short) {
		return short
	}
	return path
}
