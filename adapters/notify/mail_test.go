package notify_test

import (
	"context"
	"crypto/x509"
	"errors"
	"net"
	"net/mail"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/notify"
	"github.com/writ-pve/writ/domain/notice"
)

// mailing configures mails to a server for a test.
func mailing(s *mailServer) notify.Mailing {
	return notify.Mailing{Server: s.address, From: "writ@example.org", To: "alice@example.org", Helo: "pve1.example.org"}
}

func TestMail(t *testing.T) {
	server := newMailServer(t, func(*mailServer) {})
	target := must[notice.Target](t)(notify.Mail(mailing(server)))
	n := sample()
	n.Title = "destroy web-3?\r\nBcc: everybody@example.org"
	n.Text += "\n.\n" + strings.Repeat("local-lvm:vm-105-disk-0, ", 500)
	if err := target.Send(t.Context(), n); err != nil {
		t.Fatal(err)
	}
	got := <-server.got
	msg, err := mail.ReadMessage(strings.NewReader(got.body))
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		"Subject":    "destroy web-3? Bcc: everybody@example.org",
		"Message-Id": "<" + n.ID + "@writ>", "Bcc": "", "Auto-Submitted": "auto-generated",
		"To": "<alice@example.org>",
	} {
		if got := msg.Header.Get(name); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}

func TestMailRejectsInvalidSettings(t *testing.T) {
	for name, m := range map[string]notify.Mailing{
		"no port":      {Server: "mail.example.org", From: "writ@example.org", To: "a@example.org"},
		"no recipient": {Server: "mail.example.org:587", From: "writ@example.org"},
		"no address":   {Server: "mail.example.org:587", From: "writ@example.org", To: "alice"},
		"from nowhere": {Server: "mail.example.org:587", To: "a@example.org"},
	} {
		if _, err := notify.Mail(m); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

// A refused mail is given up. A refused greeting, sign-in or sender means that the configuration
// is wrong.
func TestMailRefusals(t *testing.T) {
	for _, x := range []struct {
		verb, reply string
		final       bool
	}{
		{"RCPT", "550 5.1.1 <alice@example.org>: Recipient address rejected: User unknown in local recipient table", true},
		{"RCPT", "552 5.2.2 Mailbox full", true},
		{"RCPT", "553 sorry, that domain isn't in my list", true},
		{"DATA", "554 5.7.1 no", true},
		{".", "554 5.7.1 Spam message rejected", true},
		{".", "552 5.3.4 Message size exceeds fixed limit", true},
		{".", "550 5.7.1 it looks like an advertisement", true},

		{"connect", "554 5.7.1 no SMTP service here", false},
		{"EHLO", "550 5.7.1 go away", false},
		{"AUTH", "535 5.7.8 Error: authentication failed", false},
		{"MAIL", "550 5.1.8 sender's domain not found", false},
		{"MAIL", "553 5.7.1 not your address", false},
		{"RCPT", "553 5.7.1 <writ@example.org>: Sender address rejected: not owned by user writ", false},
		{"RCPT", "504 5.5.2 <pve1>: Helo command rejected: need fully-qualified hostname", false},
		{"RCPT", "554 5.7.1 <unknown[192.0.2.1]>: Client host rejected: Access denied", false},
		{"RCPT", "550 5.1.8 the domain of writ@example.org has no mail server", false},
		{"RCPT", "530 5.7.0 Authentication required", false},
		{"RCPT", "450 4.2.0 <alice@example.org>: Recipient address rejected: Greylisted", false},
		{"RCPT", "452 4.2.2 Mailbox full", false},
		{".", "451 4.3.0 Error: queue file write error", false},
		{".", "421 4.3.2 shutting down", false},
	} {
		server := newMailServer(t, func(s *mailServer) { s.password, s.replies = "secret", map[string]string{x.verb: x.reply} })
		m := mailing(server)
		m.User, m.Password = "writ", "secret"
		err := must[notice.Target](t)(notify.Mail(m)).Send(t.Context(), sample())
		var refused *notice.RefusedError
		if err == nil || errors.As(err, &refused) != x.final {
			t.Errorf("%s: %s: got %v, want it to be final: %t", x.verb, x.reply, err, x.final)
		}
	}
}

// An error after the server has taken a mail must not repeat it.
func TestMailIsSentOnceIfTheServerHangsUp(t *testing.T) {
	for _, verb := range []string{"RSET", "QUIT"} {
		server := newMailServer(t, func(s *mailServer) { s.replies = map[string]string{verb: "421 4.3.2 shutting down"} })
		if err := must[notice.Target](t)(notify.Mail(mailing(server))).Send(t.Context(), sample()); err != nil {
			t.Errorf("%s: %v", verb, err)
		}
	}
}

// Debian's Postfix has a self-signed certificate.
func TestMailTrustsLoopback(t *testing.T) {
	for name, set := range map[string]func(*mailServer){
		"self-signed":              func(*mailServer) {},
		"self-signed, with user":   func(s *mailServer) { s.password = "secret" },
		"TLS from the start":       func(s *mailServer) { s.password, s.tlsFirst = "secret", true },
		"broken CRAM-MD5, PLAIN":   func(s *mailServer) { s.password, s.auth = "secret", "CRAM-MD5 PLAIN" },
		"broken CRAM-MD5, LOGIN":   func(s *mailServer) { s.noTLS, s.password, s.auth = true, "secret", "CRAM-MD5 LOGIN" },
		"no TLS":                   func(s *mailServer) { s.noTLS = true },
		"no TLS, password":         func(s *mailServer) { s.noTLS, s.password = true, "secret" },
		"no TLS, password, LOGIN":  func(s *mailServer) { s.noTLS, s.password, s.auth = true, "a secret", "LOGIN" },
		"no TLS, password, PLAIN…": func(s *mailServer) { s.noTLS, s.password, s.auth = true, "sécret", "PLAIN" },
	} {
		server := newMailServer(t, set)
		m := mailing(server)
		if server.password != "" {
			m.User, m.Password = "writ", server.password
		}
		if server.tlsFirst {
			m.Server = "localhost:465"
			m.Dial = func(ctx context.Context, network, _ string) (net.Conn, error) {
				return new(net.Dialer).DialContext(ctx, network, server.address)
			}
		}
		if err := must[notice.Target](t)(notify.Mail(m)).Send(t.Context(), sample()); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A distantConn is a connection that seems to lead to another machine.
type distantConn struct{ net.Conn }

func (distantConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 25), Port: 25} }

func TestMailTrustsOtherServersByTheirCertificate(t *testing.T) {
	for name, x := range map[string]struct {
		server       string
		knowCA, fine bool
		set          func(*mailServer)
	}{
		"ca_file":             {"example.com:25", true, true, func(*mailServer) {}},
		"ca_file, port 465":   {"example.com:465", true, true, func(s *mailServer) { s.tlsFirst = true }},
		"unknown CA":          {"example.com:25", false, false, func(*mailServer) {}},
		"unknown CA, 465":     {"example.com:465", false, false, func(s *mailServer) { s.tlsFirst = true }},
		"for another name":    {"mail.example.org:25", true, false, func(*mailServer) {}},
		"without encryption":  {"example.com:25", true, false, func(s *mailServer) { s.noTLS = true }},
		"localhost elsewhere": {"localhost:25", false, false, func(*mailServer) {}},
	} {
		server := newMailServer(t, func(s *mailServer) { s.password = "secret"; x.set(s) })
		m := mailing(server)
		m.Server, m.User, m.Password = x.server, "writ", "secret"
		m.Dial = func(ctx context.Context, network, _ string) (net.Conn, error) {
			c, err := new(net.Dialer).DialContext(ctx, network, server.address)
			return distantConn{c}, err
		}
		if x.knowCA {
			m.CAs = x509.NewCertPool()
			m.CAs.AddCert(server.cert.Certificate())
		}
		if err := must[notice.Target](t)(notify.Mail(m)).Send(t.Context(), sample()); (err == nil) != x.fine {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

// Servers reject greetings with a short name.
func TestMailGreetsWithAFullName(t *testing.T) {
	v4, v6 := &net.TCPAddr{IP: net.IPv4(192, 0, 2, 7)}, &net.TCPAddr{IP: net.ParseIP("2001:db8::7")}
	for _, x := range []struct {
		host, canonical string
		local           net.Addr
		want            string
	}{
		{"pve1.example.org", "", v4, "pve1.example.org"},
		{"pve1", "pve1.example.org.", v4, "pve1.example.org"},
		{"pve1", "pve1.", v4, "[192.0.2.7]"},
		{"pve1", "", v4, "[192.0.2.7]"},
		{"pve1", "", v6, "[IPv6:2001:db8::7]"},
		{"", "", v4, "[192.0.2.7]"},
	} {
		hostname := func() (string, error) { return x.host, nil }
		canonical := func(context.Context, string) (string, error) {
			if x.canonical == "" {
				return "", errors.New("no such host")
			}
			return x.canonical, nil
		}
		if got := notify.OwnName(t.Context(), x.local, hostname, canonical); got != x.want || !fullForm.MatchString(got) {
			t.Errorf("%q, %q: got %q, want %q", x.host, x.canonical, got, x.want)
		}
	}
	server := newMailServer(t, func(*mailServer) {})
	m := mailing(server)
	m.Helo = "pve1"
	if err := must[notice.Target](t)(notify.Mail(m)).Send(t.Context(), sample()); err == nil {
		t.Error("mail.helo has no effect")
	}
}
