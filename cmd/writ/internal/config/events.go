package config

import "strings"

// A Serve configures the web page and the interfaces for other tools.
type Serve struct {
	// Web serves the web page at the address of the HTTP interface.
	Web bool `yaml:"web"`
	// URL is the web page's address for people, such as https://writ.example.org, used in links and
	// passkeys. Without it, the page only works on the service's machine.
	URL string `yaml:"url"`
	// AllowOrigins are other sites, such as https://ops.example.org, whose pages may call the HTTP
	// interface with a token.
	AllowOrigins []string `yaml:"allow_origins"`
	// EventsListen is the address and port where EventStoreDB clients can read the ledger. Default:
	// none. Readers see complete writs, including those that can still be submitted.
	EventsListen       string `yaml:"events_listen"`
	EventsUser         string `yaml:"events_user"`          // clients sign in with this name
	EventsPasswordFile string `yaml:"events_password_file"` // holds only the password
	EventsTLS          TLS    `yaml:"events_tls"`

	// ProxmoxListen is the address and port of the Proxmox VE gateway, for tools that only know the
	// API of Proxmox VE. Default: none.
	ProxmoxListen string `yaml:"proxmox_listen"`
	// ProxmoxTLS is the gateway's certificate. Default: that of the HTTP interface. Without either
	// the gateway needs a loopback address.
	ProxmoxTLS TLS `yaml:"proxmox_tls"`
	// ProxmoxNotes shows pending requests in the notes of guests, on the host's own page at the gateway.
	ProxmoxNotes bool `yaml:"proxmox_notes"`
	// ProxmoxClientsFile is where writ gateway client keeps the gateway's clients.
	ProxmoxClientsFile string `yaml:"proxmox_clients_file"`
	// ProxmoxChanges is the folder that records the changes that pass the gateway. Default: the ledger's
	// folder with the suffix -changes.
	ProxmoxChanges string `yaml:"proxmox_changes"`
	// ProxmoxChangesKeep is how long they are kept.
	ProxmoxChangesKeep Duration `yaml:"proxmox_changes_keep"`
	// ProxmoxChangesRequired refuses changes that can't be recorded.
	ProxmoxChangesRequired bool `yaml:"proxmox_changes_required"`
	// ProxmoxProxies are the addresses or networks of reverse proxies that may name a client's address.
	ProxmoxProxies []string `yaml:"proxmox_proxies"`
	// ProxmoxPlain allows the gateway without TLS on any address. It is for a container whose port is only published on loopback.
	ProxmoxPlain bool `yaml:"proxmox_plain"`
}

// EventsAccess returns the settings of the events server.
func (s Serve) EventsAccess() EventAccess {
	return EventAccess{Cert: s.EventsTLS.CertFile, Key: s.EventsTLS.KeyFile, User: s.EventsUser, PasswordFile: s.EventsPasswordFile}
}

func (c *Config) checkEvents() *keyError {
	s := c.Serve
	switch {
	case s.EventsListen == "" && (s.EventsAccess() != EventAccess{}):
		return &keyError{"serve.events_listen", "missing, and the other keys of events do nothing without it", "such as 127.0.0.1:2113"}
	case s.EventsListen == "":
		return nil
	case c.Store.Remote():
		return &keyError{"serve.events_listen", "the ledger is in EventStoreDB, which clients can ask themselves", "leave it out"}
	case (s.EventsTLS.CertFile == "") != (s.EventsTLS.KeyFile == ""):
		return &keyError{"serve.events_tls", "cert_file and key_file go together", "give both, or neither"}
	case (s.EventsUser == "") != (s.EventsPasswordFile == ""):
		return &keyError{"serve.events_user", "events_user and events_password_file go together", "give both, or neither"}
	}
	if err := s.EventsAccess().Check(s.EventsListen); err != nil {
		return &keyError{"serve.events_listen", keysOfFlags.Replace(err.Error()), "such as 127.0.0.1:2113"}
	}
	return nil
}

// keysOfFlags replaces flags of writ eventstore with keys of the configuration. It has no
// equivalent of --insecure.
var keysOfFlags = strings.NewReplacer(
	"--listen: ", "", "--user", "serve.events_user", "--password-file", "serve.events_password_file",
	"--tls-cert", "serve.events_tls.cert_file", "--tls-key", "serve.events_tls.key_file",
	", or --insecure if something else restricts access", "",
	", or --insecure if something else encrypts the connection", "",
)
