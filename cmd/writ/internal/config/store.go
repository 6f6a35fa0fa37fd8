package config

import (
	"net/url"
	"path/filepath"
	"strings"
	"time"
)

// A Store configures where the ledger is, and the files next to it.
type Store struct {
	// The ledger is in one of these.
	Embedded     Embedded     `yaml:"embedded"`
	EventStoreDB EventStoreDB `yaml:"eventstoredb"`
	// Views is the folder of the read models, which can be rebuilt from the ledger. Default: the
	// ledger's folder with the suffix -views.
	Views string `yaml:"views"`
	// HighWater is the file that records the end of the ledger, to detect old copies. Keep it on
	// another disk, and don't restore it with the ledger. Default: the ledger's folder with the
	// suffix -highwater.
	HighWater string `yaml:"high_water"`
	// Backups is the folder for backups of a running ledger. Default: the ledger's folder with the
	// suffix -backups.
	Backups string `yaml:"backups"`
}

// An Embedded is a ledger in a folder.
type Embedded struct {
	Path string `yaml:"path"` // the ledger's folder, made by writ init
}

// DefaultHighWater returns the default of store.high_water.
func DefaultHighWater(ledger string) string { return ledger + "-highwater" }

// SocketPath returns where the service listens for commands on its machine. That is beside the high-water mark,
// because each instance has its own, in a folder that it may write.
func (c *Config) SocketPath() string {
	return strings.TrimSuffix(c.Store.HighWater, "-highwater") + ".sock"
}

// An EventStoreDB is a ledger in a database.
type EventStoreDB struct {
	// Connection is a KurrentDB connection string without credentials:
	// kurrentdb://node1:2113,node2:2113,node3:2113?tlsCAFile=/etc/writ/ca.crt
	Connection string `yaml:"connection"`
	Username   string `yaml:"username"`
	// PasswordFile holds the user's password alone.
	PasswordFile string `yaml:"password_file"`
	// Lease is how long the leader may be silent before a standby takes over.
	Lease Duration `yaml:"lease"`
}

// ResolvedFrom returns the settings with their relative paths starting at a folder, including those in the connection string.
func (e EventStoreDB) ResolvedFrom(dir string) EventStoreDB {
	if e.PasswordFile != "" && !filepath.IsAbs(e.PasswordFile) {
		e.PasswordFile = filepath.Join(dir, e.PasswordFile)
	}

	address, query, hasSettings := strings.Cut(e.Connection, "?")
	if !hasSettings {
		return e
	}

	settings := strings.Split(query, "&")
	for i, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		path, err := url.QueryUnescape(value) // the connection's parser reports an error
		if err == nil && strings.HasSuffix(strings.ToLower(key), "file") && path != "" && !filepath.IsAbs(path) {
			settings[i] = key + "=" + strings.ReplaceAll(url.QueryEscape(filepath.Join(dir, path)), "%2F", "/")
		}
	}
	e.Connection = address + "?" + strings.Join(settings, "&")
	return e
}

// Place names the ledger's store for people: its folder, or the database's address without credentials.
func (s Store) Place() string {
	if !s.Remote() {
		return s.Embedded.Path
	}

	scheme, rest, _ := strings.Cut(s.EventStoreDB.Connection, "://")
	address, _, _ := strings.Cut(rest[strings.LastIndex(rest, "@")+1:], "?")
	return scheme + "://" + address
}

// Remote reports whether the ledger is in a database.
func (s Store) Remote() bool { return s.EventStoreDB.Connection != "" }

// LeaderLease returns the engine's lease. An embedded store has a single user and needs none.
func (s Store) LeaderLease() time.Duration {
	if !s.Remote() {
		return 0
	}
	return time.Duration(s.EventStoreDB.Lease)
}

// check finds what is missing, wrong or in conflict.
func (s Store) check() *keyError {
	switch {
	case s.Remote() && s.Embedded.Path != "":
		return &keyError{"store.eventstoredb", "given beside store.embedded", "the ledger is in one place: leave one of them out"}
	case !s.Remote() && s.Embedded.Path == "":
		return &keyError{"store.embedded.path", "missing", "the folder that writ init made; or store.eventstoredb.connection"}
	case !s.Remote() && (s.EventStoreDB.Username != "" || s.EventStoreDB.PasswordFile != ""):
		return &keyError{
			"store.eventstoredb.connection", "missing, and username and password_file do nothing without it",
			"such as esdb://node1:2113?tlsCAFile=ca.crt",
		}
	case s.Remote() && time.Duration(s.EventStoreDB.Lease) < 20*time.Second:
		return &keyError{
			"store.eventstoredb.lease", "shorter than 20s: a healthy instance may be silent for that long",
			"30s is the default",
		}
	case s.Remote():
		return nil
	case within(s.Views, s.Embedded.Path) || within(s.Embedded.Path, s.Views):
		return &keyError{"store.views", "the ledger's folder, or one inside of the other", "give the views a folder of their own"}
	case within(s.HighWater, s.Embedded.Path):
		return &keyError{
			"store.high_water", "inside the ledger's folder, with which it would be restored",
			"keep it elsewhere, preferably on another disk",
		}
	case within(s.Backups, s.Embedded.Path):
		return &keyError{"store.backups", "inside the ledger's folder", "keep them elsewhere, preferably on another disk"}
	}
	return nil
}
