package config

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/durable"
)

// A TokensFile is the file that writ token maintains.
type TokensFile struct {
	Tokens []TokenEntry `yaml:"tokens"`
}

// A TokenEntry is a caller. The token itself isn't stored.
type TokenEntry struct {
	Name    string        `yaml:"name"`
	SHA256  op.Digest     `yaml:"sha256,omitempty"` // zero if the caller only has links
	Scopes  []route.Scope `yaml:"scopes,flow"`
	Created time.Time     `yaml:"created"`           // not rounded, because it decides which passkeys can sign in
	Expires time.Time     `yaml:"expires,omitempty"` // zero: never
	// Owner is the person for whom the caller acts. Empty means the caller itself.
	Owner string `yaml:"owner,omitempty"`
	// Links sign browsers in to the web page as this caller.
	Links []LinkEntry `yaml:"links,omitempty"`
}

// Token returns the entry as the service uses it.
func (t TokenEntry) Token() route.Token {
	token := route.Token{Name: t.Name, SHA256: t.SHA256, Scopes: t.Scopes, Owner: t.Owner, Created: t.Created, Expires: t.Expires}
	for _, l := range t.Links {
		token.Links = append(token.Links, route.Link{SHA256: l.SHA256, Made: l.Created})
	}
	return token
}

// A LinkEntry is a link that works once, within ten minutes. It stays while the browser that used
// it is signed in.
type LinkEntry struct {
	SHA256  op.Digest `yaml:"sha256"` // of its secret
	Created time.Time `yaml:"created"`
}

const callersFileHead = `# Whom the interface lets in. Kept by writ token create and writ token revoke; the
# service reads it again within a second. It holds no token, only the SHA-256 of each.
`

// ReadTokens reads the file. A missing file has no tokens.
func ReadTokens(path string) (*TokensFile, error) {
	var f TokensFile
	_, err := files.ReadYAML(path, &f)
	if errors.Is(err, os.ErrNotExist) {
		return &f, nil
	}
	return &f, err
}

// replaceForService writes a file that the service can read under its own user. The steps run once
// the size of the content is known to be acceptable.
func (c *Config) replaceForService(path, head string, content any, before ...func() error) error {
	text, err := yaml.Dump(content)
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	text = slices.Concat([]byte(head), text)
	if len(text) > files.MaxYAMLBytes {
		return fmt.Errorf("write %s: it would have %d bytes, and the service reads no more than %d. "+
			"Nothing was changed: first remove entries that are no longer used", path, len(text), files.MaxYAMLBytes)
	}
	for _, step := range before {
		if err := step(); err != nil {
			return err
		}
	}
	return files.ReplaceForOwnerOf(c.Store.HighWater, path, text)
}

// LoadWithTokensFile loads a configuration and requires a tokens file.
func LoadWithTokensFile(path string) (*Config, error) {
	c, err := Load(path, os.Environ())
	if err != nil {
		return nil, err
	}
	if c.TokensFile == "" {
		return nil, fmt.Errorf(
			"config %s: tokens_file: missing, so there is no place for tokens: "+
				"add the line tokens_file: tokens.yaml, and start the service again", path)
	}
	return c, nil
}

// ChangeTokens changes the tokens file under a lock, so that concurrent changes don't restore
// revoked tokens. An error leaves it unchanged, except for [durable.ErrUnsynced]. The steps run last, before the change
// takes effect.
func (c *Config) ChangeTokens(change func(*TokensFile) error, before ...func() error) error {
	unlock, err := durable.LockFolder(filepath.Dir(c.TokensFile))
	if err != nil {
		return fmt.Errorf("change %s: %w", c.TokensFile, err)
	}
	defer unlock()
	file, err := ReadTokens(c.TokensFile)
	if err != nil {
		return err
	}
	if err := change(file); err != nil {
		return err
	}
	if file.Tokens == nil {
		file.Tokens = []TokenEntry{} // the reader rejects keys without a value
	}
	return c.replaceForService(c.TokensFile, callersFileHead, file, before...)
}
