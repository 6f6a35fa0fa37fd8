package config

import (
	"crypto/tls"
	"fmt"
	"net"
	"strings"

	"github.com/writ-pve/writ/adapters/esdbserver"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/internal/textfile"
)

// EventAccess configures who may connect, and how.
type EventAccess struct {
	Cert, Key          string // PEM files; both or neither
	User, PasswordFile string // both or neither
	// Insecure allows anonymous clients and unencrypted passwords on any address.
	Insecure bool
}

const maxPasswordBytes = 1 << 10

// Check rejects insecure settings on other than loopback addresses.
func (e EventAccess) Check(listen string) error {
	host, port, err := net.SplitHostPort(listen)
	switch {
	case err != nil:
		return console.Usagef("--listen: %q is not an address and port", listen)
	case (e.Cert == "") != (e.Key == ""):
		return console.Usagef("--tls-cert and --tls-key go together: give both, or neither")
	case (e.User == "") != (e.PasswordFile == ""):
		return console.Usagef("--user and --password-file go together: give both, or neither")
	case strings.Contains(e.User, ":"):
		return console.Usagef("--user: %q: names can't contain a colon", e.User)
	}
	if _, err := net.LookupPort("tcp", port); err != nil {
		return console.Usagef("--listen: %q is not a port", port)
	}

	if e.Insecure || onThisMachine(host) {
		return nil
	}
	switch {
	case e.User == "":
		return console.Usagef("--listen: %s is not a loopback address, and without --user anyone can connect: "+
			"give --user and --password-file, or --insecure if something else restricts access", listen)
	case e.Cert == "":
		return console.Usagef("--listen: %s is not a loopback address, "+
			"and without TLS the password is sent in the clear: "+
			"give --tls-cert and --tls-key, or --insecure if something else encrypts the connection", listen)
	}
	return nil
}

// Users returns the user and the password from its file.
func (e EventAccess) Users() (map[string]esdbserver.Password, error) {
	if e.User == "" {
		return nil, nil
	}
	data, err := files.Read(e.PasswordFile, maxPasswordBytes)
	if err != nil {
		return nil, err
	}
	text, err := textfile.Decode(data)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", e.PasswordFile, err)
	}
	line, _, _ := strings.Cut(string(text), "\n")
	if line == "" {
		return nil, fmt.Errorf("read %s: the first line is empty, the password belongs there", e.PasswordFile)
	}
	return map[string]esdbserver.Password{e.User: esdbserver.Password(line)}, nil
}

// TLS returns the TLS configuration, or nil without a certificate.
func (e EventAccess) TLS() (*tls.Config, error) {
	if e.Cert == "" {
		return nil, nil
	}
	certificate, err := files.ReadKeyPair(e.Cert, e.Key)
	if err != nil {
		return nil, err
	}
	return &tls.Config{Certificates: []tls.Certificate{certificate}, MinVersion: tls.VersionTLS12}, nil
}
