package apiclient

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/internal/durable"
)

// A login is what writ login has stored for this user. Paths are absolute.
type login struct {
	URL      string `json:"url"`
	Token    string `json:"token,omitempty"`
	CAFile   string `json:"service_ca_file,omitempty"`
	CertFile string `json:"client_cert_file,omitempty"`
	KeyFile  string `json:"client_key_file,omitempty"`
	Key      string `json:"key,omitempty"` // the file of the key that signs
	AgentKey string `json:"agent_key,omitempty"`
	Format   string `json:"format,omitempty"`
}

func loginPath() (string, error) {
	dir := os.Getenv("XDG_CONFIG_HOME") // UserConfigDir ignores it on macOS and Windows
	if !filepath.IsAbs(dir) {
		var err error
		if dir, err = os.UserConfigDir(); err != nil {
			return "", err
		}
	}
	return filepath.Join(dir, "writ", "login.json"), nil
}

// readLogin returns nil if the user has no login.
func readLogin() (*login, error) {
	path, err := loginPath()
	if err != nil || files.Stat(path) == nil {
		return nil, nil //nolint:nilerr // services and containers have no home folder
	}
	text, err := files.ReadText(path, writfile.MaxKeyFileBytes)
	if err != nil {
		return nil, err
	}
	var l login
	if json.Unmarshal(text, &l) != nil || l.URL == "" {
		return nil, fmt.Errorf("%s is damaged: run writ login URL again, or writ logout", path)
	}
	return &l, nil
}

// save stores the login where only its user can read it, and returns the path.
func (l *login) save() (string, error) {
	path, err := loginPath()
	if err != nil {
		return "", err
	}
	text, err := json.MarshalIndent(l, "", "  ")
	if err != nil {
		return "", err
	}
	if err := durable.MakeOwnFolder(filepath.Dir(path)); err != nil {
		return "", err
	}
	return path, files.ReplaceWithMode(path, append(text, '\n'), 0o600)
}

// useLogin fills in what the command line leaves out. The token never goes to another address than its own.
func (f *Flags) useLogin(l *login) {
	if l == nil || !strings.EqualFold(strings.TrimRight(f.URL, "/"), l.URL) {
		return
	}
	f.caFile = cmp.Or(f.caFile, l.CAFile)
	if f.tokenFile == "" && f.certFile == "" && f.keyFile == "" {
		f.token = l.Token
		f.certFile = l.CertFile
		f.keyFile = l.KeyFile
	}
}

// UseLoginKey makes a command that signs use the key of writ login, unless its flags say how to sign.
func UseLoginKey(cmd *cobra.Command) error {
	fl := cmd.Flags()
	canSign := fl.Lookup("format") != nil && fl.Lookup("agent-key") != nil
	if !canSign || len(console.Given(cmd, "key", "agent-key", "attach", "pae", "unsigned")) > 0 {
		return nil
	}
	l, err := readLogin()
	if l == nil {
		return err
	}
	for name, value := range map[string]string{"key": l.Key, "agent-key": l.AgentKey, "format": l.Format} {
		if value != "" && !fl.Changed(name) {
			err = errors.Join(err, fl.Set(name, value))
		}
	}
	return err
}
