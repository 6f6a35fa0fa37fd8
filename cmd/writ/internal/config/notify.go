package config

import (
	"crypto/tls"
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/adapters/notify"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/notice"
)

// A Notify is a recipient of notifications.
type Notify struct {
	Name string `yaml:"name"` // in metrics and on record; a new name gets all notifications again
	// Type is webhook (Standard Webhooks), slack (and compatible chats), ntfy or mail; or syslog,
	// http-json or splunk for a collector, which gets every event.
	Type string `yaml:"type"`
	// URLFile holds only the address, which for Slack is also the credential. Not for mail.
	URLFile string `yaml:"url_file"`
	// SecretFile holds the signing secret of webhooks (whsec_…), the token of ntfy or splunk, the
	// password of mail, or headers for http-json, one per line, such as Authorization: Bearer …
	SecretFile string `yaml:"secret_file"`
	// CAFile holds the certificate authorities of the server. Default: those of the system.
	CAFile string `yaml:"ca_file"`
	// CertFile and KeyFile are the client certificate for a collector that demands one.
	CertFile string `yaml:"cert_file"`
	KeyFile  string `yaml:"key_file"`
	// Framing separates the messages of syslog: octets (the default) or lines.
	Framing notify.Framing `yaml:"framing"`
	Mail    Mail           `yaml:"mail"`
	// People are the readers, by their names in the policy. They are only notified of open
	// decisions that one of them can still make. Default: of all.
	People []string `yaml:"people"`
	// Of selects events: request.waiting, request.expired, op.succeeded, op.failed, guest.recycled, op.unresolved, alarm,
	// host.changed, seal. Default: all but seal. Every recipient gets policy.changed.
	Of []notice.Kind `yaml:"of"`
}

// A Mail configures an SMTP server.
type Mail struct {
	Server string   `yaml:"server"` // host and port, such as mail.example.org:587
	User   string   `yaml:"user"`   // its password is in secret_file
	From   string   `yaml:"from"`
	To     []string `yaml:"to"` // each gets its own mail
	// Helo is the name by which writ greets the server. Default: the machine's full name.
	Helo string `yaml:"helo"`
}

// Recipients returns the recipients, with addresses and secrets read from their files.
func (c *Config) Recipients(now func() time.Time) ([]notice.Recipient, error) {
	var all []notice.Recipient
	for _, n := range c.Notify {
		if n.collects() {
			continue
		}
		targets, err := n.targets(now)
		if err != nil {
			return nil, fmt.Errorf("notify: %s: %w", n.Name, err)
		}
		for i, t := range targets {
			r := notice.Recipient{
				Name: n.Name, Target: t, Kinds: n.Of, People: n.People, Program: n.Type == "webhook", Simulated: c.Host.Simulated,
			}
			if i > 0 { // a mailbox that is full delays no other
				r.Name, r.Follows = n.Name+"/"+n.Mail.To[i], n.Name
			}
			if i == 0 || !slices.Contains(n.Mail.To[:i], n.Mail.To[i]) {
				all = append(all, r)
			}
		}
	}
	return all, nil
}

// collects reports whether the recipient is a collector.
func (n Notify) collects() bool {
	return n.Type == "syslog" || n.Type == "http-json" || n.Type == "splunk"
}

// CollectorNames returns the names of the collectors.
func (c *Config) CollectorNames() []string {
	var names []string
	for _, n := range c.Notify {
		if n.collects() {
			names = append(names, n.Name)
		}
	}
	return names
}

// Collectors returns the collectors, with addresses and secrets read from their files.
func (c *Config) Collectors() ([]notice.Collector, error) {
	var all []notice.Collector
	for _, n := range c.Notify {
		if !n.collects() {
			continue
		}
		target, err := n.collector()
		if err != nil {
			return nil, fmt.Errorf("notify: %s: %w", n.Name, err)
		}
		all = append(all, notice.Collector{Name: n.Name, Target: target})
	}
	return all, nil
}

func (n Notify) collector() (notice.EventTarget, error) {
	address, err := readLine(n.URLFile, files.ReadToken)
	if err != nil {
		return nil, fmt.Errorf("url_file: %w", err)
	}

	cas, err := files.ReadCAs(n.CAFile)
	if err != nil {
		return nil, fmt.Errorf("ca_file: %w", err)
	}
	secure := notify.TLS{CAs: cas}
	if n.CertFile != "" {
		secure.Certificate = func() (tls.Certificate, error) { return files.ReadKeyPair(n.CertFile, n.KeyFile) }
		if _, err := secure.Certificate(); err != nil {
			return nil, fmt.Errorf("cert_file: %w", err)
		}
	}

	switch n.Type {
	case "syslog":
		return notify.Syslog(address, n.Framing, secure)
	case "splunk":
		token, err := readLine(n.SecretFile, files.ReadToken)
		if err != nil {
			return nil, fmt.Errorf("secret_file: %w", err)
		}
		return notify.Splunk(address, token, secure)
	}

	header, err := readHeaders(n.SecretFile)
	if err != nil {
		return nil, fmt.Errorf("secret_file: %w", err)
	}
	return notify.HTTPJSON(address, header, secure)
}

// targets returns one target for each address of mail, or else one.
func (n Notify) targets(now func() time.Time) ([]notice.Target, error) {
	address, err := readLine(n.URLFile, files.ReadToken)
	if err != nil {
		return nil, fmt.Errorf("url_file: %w", err)
	}

	readSecret := files.ReadToken
	if n.Type == "mail" {
		readSecret = files.ReadSecret // a password may have any character
	}
	secret, err := readLine(n.SecretFile, readSecret)
	if err != nil {
		return nil, fmt.Errorf("secret_file: %w", err)
	}
	cas, err := files.ReadCAs(n.CAFile)
	if err != nil {
		return nil, fmt.Errorf("ca_file: %w", err)
	}

	one := func(t notice.Target, err error) ([]notice.Target, error) { return []notice.Target{t}, err }
	switch n.Type {
	case "webhook":
		return one(notify.Webhook(address, secret, cas, now))
	case "slack":
		return one(notify.Slack(address, cas))
	case "ntfy":
		return one(notify.Ntfy(address, secret, cas))
	}

	var all []notice.Target
	for _, to := range n.Mail.To {
		t, err := notify.Mail(notify.Mailing{
			Server:   n.Mail.Server,
			User:     n.Mail.User,
			Password: secret,
			From:     n.Mail.From,
			To:       to,
			Helo:     n.Mail.Helo,
			CAs:      cas,
		})
		if err != nil {
			return nil, err
		}
		all = append(all, t)
	}
	return all, nil
}

// readLine reads a file, or returns "" for an empty path.
func readLine(path string, read func(string) ([]byte, error)) (string, error) {
	if path == "" {
		return "", nil
	}
	text, err := read(path)
	return string(text), err
}
