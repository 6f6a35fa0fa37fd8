package notify

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/wneessen/go-mail"

	"github.com/writ-pve/writ/domain/notice"
)

// Mailing configures the target of Mail.
type Mailing struct {
	// Server is a host and port, such as mail.example.org:587. Port 465 uses TLS from the
	// start. On other ports the server must offer STARTTLS, unless it is on this machine.
	Server         string
	User, Password string // both or neither
	From, To       string
	// Helo is the name in the greeting; empty: this machine's full name, or its address.
	Helo string
	CAs  *x509.CertPool // nil: the system's
	// Dial connects to the server; nil: over TCP.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// longMailTime limits a connection under [notice.WithLongTimeout]. A server may take minutes to confirm a mail that it already has,
// and each retry would deliver another copy.
const longMailTime = 5 * time.Minute

type mailer struct {
	m    Mailing
	host string
	port int
}

// Mail sends notices to one address by SMTP. If a list shared one mail, one refused recipient
// could stop it for all.
func Mail(m Mailing) (notice.Target, error) {
	host, portText, err := net.SplitHostPort(m.Server)
	if err != nil {
		return nil, fmt.Errorf("server: %q is not a host and port, such as mail.example.org:587", m.Server)
	}
	port, err := strconv.Atoi(portText)
	if err != nil {
		return nil, fmt.Errorf("server: %q is not a port", portText)
	}
	if m.Dial == nil {
		m.Dial = new(net.Dialer).DialContext
	}
	t := &mailer{m: m, host: host, port: port}
	if _, err := t.compose(notice.Notice{ID: "test", Title: "test"}); err != nil {
		return nil, err
	}
	return t, nil
}

func (t *mailer) compose(n notice.Notice) (*mail.Msg, error) {
	msg := mail.NewMsg()
	if err := msg.From(t.m.From); err != nil {
		return nil, fmt.Errorf("from: %w", err)
	}
	if err := msg.To(t.m.To); err != nil {
		return nil, fmt.Errorf("to: %w", err)
	}

	msg.Subject(oneLine(n.Title))
	if !n.At.IsZero() {
		msg.SetDateWithValue(n.At)
	}
	// Mailboxes recognize a repeated mail by its id.
	msg.SetMessageIDWithValue(n.ID + "@writ")
	msg.SetGenHeader("Auto-Submitted", "auto-generated")
	if n.Urgent() {
		msg.SetImportance(mail.ImportanceHigh)
	}

	text := []string{withoutLinks(n, n.Text)}
	if n.Link != "" {
		text = append(text, n.Link)
	}
	msg.SetBodyString(mail.TypeTextPlain, strings.TrimSpace(strings.Join(text, "\n\n"))+"\n")
	return msg, nil
}

func (t *mailer) Send(ctx context.Context, n notice.Notice) error {
	msg, err := t.compose(n)
	if err != nil {
		return &notice.RefusedError{Why: err.Error()}
	}

	short, cancel := context.WithTimeout(ctx, sendTime)
	defer cancel()
	conn, err := t.m.Dial(short, "tcp", t.m.Server)
	if err != nil {
		return fmt.Errorf("connect to %s: %w", t.host, err)
	}
	defer func() { _ = conn.Close() }()

	if !notice.HasLongTimeout(ctx) {
		return t.transmit(short, conn, msg)
	}

	long, cancelLong := context.WithTimeout(ctx, longMailTime)
	defer cancelLong()
	return t.transmit(long, conn, msg)
}

// transmit sends a mail over a connection. It returns as soon as ctx ends, so a slow server doesn't delay a shutdown.
func (t *mailer) transmit(ctx context.Context, conn net.Conn, msg *mail.Msg) error {
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()

	client, err := t.client(ctx, conn)
	if err != nil {
		return err
	}

	err = client.DialAndSendWithContext(ctx, msg)
	if err == nil || msg.IsDelivered() { // an error after the server has taken the mail doesn't matter
		return nil
	}
	if isPermanent(err) {
		return &notice.RefusedError{Why: fmt.Sprintf("%s refused a mail to %s: %v", t.host, t.m.To, err)}
	}
	return fmt.Errorf("send to %s by %s: %w", t.m.To, t.host, err)
}

// client returns a client for one connection.
func (t *mailer) client(ctx context.Context, conn net.Conn) (*mail.Client, error) {
	helo := t.m.Helo
	if helo == "" {
		helo = ownName(ctx, conn.LocalAddr(), os.Hostname, net.DefaultResolver.LookupCNAME)
	}

	config := &tls.Config{ServerName: t.host, MinVersion: tls.VersionTLS12, RootCAs: t.m.CAs}
	starttls := mail.TLSMandatory
	plain, login := mail.SMTPAuthPlain, mail.SMTPAuthLogin
	if isLoopback(conn.RemoteAddr()) {
		// Nothing leaves this machine. Its server may have no certificate, or a self-signed one.
		config.InsecureSkipVerify = t.m.CAs == nil
		starttls = mail.TLSOpportunistic
		plain, login = mail.SMTPAuthPlainNoEnc, mail.SMTPAuthLoginNoEnc
	}
	if t.port == 465 {
		conn, starttls = tls.Client(conn, config), mail.TLSOpportunistic // without another STARTTLS
	}

	options := []mail.Option{
		mail.WithPort(t.port), mail.WithTimeout(longMailTime), mail.WithHELO(helo), mail.WithTLSPolicy(starttls), mail.WithTLSConfig(config),
		mail.WithDialContextFunc(func(context.Context, string, string) (net.Conn, error) { return conn, nil }),
	}
	if t.m.User != "" {
		// The connection is encrypted or local. Servers may offer CRAM-MD5 although it can't work with their stored hashes, and the
		// client only tries one mechanism. It still finds the others if neither PLAIN nor LOGIN is offered.
		options = append(options, mail.WithUsername(t.m.User), mail.WithPassword(t.m.Password), mail.WithOpportunisticSMTPAuth(plain, login))
	}
	return mail.NewClient(t.host, options...)
}

func isLoopback(a net.Addr) bool {
	tcp, ok := a.(*net.TCPAddr)
	return ok && tcp.IP.IsLoopback()
}

// ownName returns this machine's name for a greeting. RFC 5321 demands a full name, or else the
// address.
func ownName(
	ctx context.Context, local net.Addr, hostname func() (string, error),
	canonical func(context.Context, string) (string, error),
) string {
	ctx, cancel := context.WithTimeout(ctx, sendTime/3) // the server is waiting
	defer cancel()
	name, err := hostname()
	if err == nil && !strings.Contains(name, ".") {
		name, err = canonical(ctx, name) // from /etc/hosts or DNS
	}
	if name = strings.TrimSuffix(name, "."); err == nil && strings.Contains(name, ".") {
		return name
	}
	if tcp, ok := local.(*net.TCPAddr); ok && tcp.IP.To4() == nil {
		return "[IPv6:" + tcp.IP.String() + "]"
	} else if ok {
		return "[" + tcp.IP.String() + "]"
	}
	return "localhost.localdomain"
}

// isPermanent reports whether the server will never accept this mail for this recipient. If it refuses
// the greeting, the sign-in or the sender, the configuration is wrong, and may be corrected.
func isPermanent(err error) bool {
	var refused *mail.SendError
	if !errors.As(err, &refused) || refused.ErrorCode()/100 != 5 {
		return false
	}
	switch refused.Reason {
	case mail.ErrSMTPData, mail.ErrSMTPDataClose, mail.ErrWriteContent:
		return true
	case mail.ErrSMTPRcptTo:
		return !aboutSender(refused)
	}
	return false
}

// aboutSender reports whether the reply to RCPT is about an earlier command. Postfix delays its
// replies to the greeting and the sender until then (smtpd_delay_reject), and says what it rejects.
func aboutSender(e *mail.SendError) bool {
	// RFC 4954: authentication required, too weak or failed. RFC 5321: commands out of order.
	if slices.Contains([]int{503, 530, 534, 535, 538}, e.ErrorCode()) {
		return true
	}
	if code := e.EnhancedStatusCode(); code == "5.1.7" || code == "5.1.8" { // RFC 3463: the sender's address
		return true
	}
	phrases := []string{"Client host rejected", "Helo command rejected", "Sender address rejected"}
	return slices.ContainsFunc(phrases, func(about string) bool { return strings.Contains(e.Error(), about) })
}
