package notify

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/go-json-experiment/json"

	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/internal/text"
)

const (
	// syslogMost is below the size at which rsyslog and others cut messages.
	syslogMost = 8000
	// syslogDead is how long a collector may take to acknowledge data before the connection
	// counts as lost.
	syslogDead = time.Minute
	// syslogUnsure is how long a collector may take to process what its machine has acknowledged.
	syslogUnsure = 10 * time.Minute
	// auditFacility is "log audit" of RFC 5424.
	auditFacility = 13
)

// A Framing separates messages on a connection (RFC 6587).
type Framing string

// The framings.
const (
	Octets Framing = "octets" // each message follows its length; also the zero value's meaning
	Lines  Framing = "lines"  // each message is a line
)

type syslog struct {
	address, hostname string
	framing           Framing
	handshaker        *handshaker
	tls               *tls.Config // nil: not encrypted

	mu   sync.Mutex // guards what follows
	conn net.Conn   // nil: none
	lost chan error // gets why the connection has ended
}

func isSyslogAddress(u *url.URL) bool {
	hasScheme := u.Scheme == "tcp" || u.Scheme == "tls"
	hasHostAndPort := u.Hostname() != "" && u.Port() != ""
	hasExtras := u.Path != "" || u.User != nil
	return hasScheme && hasHostAndPort && !hasExtras
}

// Syslog sends events as RFC 5424 messages, each with a JSON object.
// The address is tcp://HOST:PORT or tls://HOST:PORT.
func Syslog(address string, framing Framing, secure TLS) (notice.EventTarget, error) {
	u, err := url.Parse(strings.TrimSpace(address))
	if err != nil || !isSyslogAddress(u) {
		return nil, errors.New("not an address such as tls://siem.example.org:6514 or tcp://127.0.0.1:514")
	}
	s := &syslog{address: u.Host, hostname: "-", framing: framing, handshaker: &handshaker{TLS: secure}}
	if name, err := os.Hostname(); err == nil && name != "" {
		s.hostname = name
	}
	if u.Scheme == "tls" {
		s.tls = s.handshaker.config()
		s.tls.ServerName = u.Hostname()
	} else if secure.Certificate != nil {
		return nil, errUnencrypted
	}
	return s, nil
}

func (s *syslog) Unsure() time.Duration { return syslogUnsure }

// Send writes events. Syslog acknowledges nothing, so an error can concern earlier ones.
func (s *syslog) Send(ctx context.Context, events []notice.Event) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, sendTime)
	defer cancel()

	err := s.connect(ctx)
	if err == nil {
		var text []byte
		for _, e := range events {
			if text, err = s.frame(text, e); err != nil {
				return err
			}
		}

		conn := s.conn // the function can run after hangUp
		defer context.AfterFunc(ctx, func() { _ = conn.SetWriteDeadline(time.Now()) })()
		_, err = conn.Write(text)
		if errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) { // the write can notice that before the reader does
			err = fmt.Errorf("%w: %w", errHungUp, err)
		}
	}
	if err != nil {
		s.hangUp()
		return fmt.Errorf("send to %s: %w", s.address, s.handshaker.explain(err))
	}
	return nil
}

var errHungUp = errors.New("the collector has closed the connection")

// connect returns an error if the last connection was lost. The next call makes a new one.
func (s *syslog) connect(ctx context.Context) error {
	if s.conn != nil {
		select {
		case why := <-s.lost:
			if why != nil {
				return fmt.Errorf("%w: %w", errHungUp, why)
			}
			return errHungUp
		default:
			return nil
		}
	}

	dialer := net.Dialer{
		KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: syslogDead / 4, Interval: syslogDead / 4, Count: 3},
		Control:         limitSilence,
	}
	conn, err := dialer.DialContext(ctx, "tcp", s.address)
	if err != nil {
		return err
	}

	if s.tls != nil {
		encrypted := tls.Client(conn, s.tls)
		if err := encrypted.HandshakeContext(ctx); err != nil {
			_ = conn.Close()
			return err
		}
		conn = encrypted
	}

	lost := make(chan error, 1)
	go func() {
		_, err := io.Copy(io.Discard, conn) // collectors send nothing: this returns when the connection ends
		lost <- err
	}()
	s.conn, s.lost = conn, lost
	return nil
}

func (s *syslog) hangUp() {
	if s.conn != nil {
		_ = s.conn.Close()
		s.conn = nil
	}
}

// frame appends an event to frames.
func (s *syslog) frame(frames []byte, e notice.Event) ([]byte, error) {
	kind := e.Kind
	body, err := json.Marshal(e, sameTimes)
	for most := syslogMost / 4; err == nil && len(ascii(body)) > syslogMost && most > 0; most /= 2 {
		e.Message, e.Reason = text.Shorten(e.Message, most), text.Shorten(e.Reason, most)
		body, err = json.Marshal(e, sameTimes)
	}
	if err != nil {
		return frames, err
	}
	message := fmt.Sprintf("<%d>1 %s %s writ - %s - %s",
		auditFacility*8+severity(e), e.Time.UTC().Format("2006-01-02T15:04:05.000000Z"), s.hostname, kind, ascii(body))
	if s.framing == Lines { // JSON escapes every line break
		return append(frames, message+"\n"...), nil
	}
	return append(frames, strconv.Itoa(len(message))+" "+message...), nil
}

// severity returns an event's severity according to RFC 5424: critical, warning or notice.
func severity(e notice.Event) int {
	switch {
	case e.Kind == notice.AlarmEvent:
		return 2
	case e.Outcome == notice.Failure:
		return 4
	}
	return 5
}

// ascii escapes the non-ASCII characters in JSON. For UTF-8, RFC 5424 demands a byte order mark, which
// JSON parsers reject.
func ascii(text []byte) []byte {
	out := make([]byte, 0, len(text))
	for len(text) > 0 {
		r, n := utf8.DecodeRune(text)
		switch {
		case r < utf8.RuneSelf:
			out = append(out, text[0])
		case r > 0xffff:
			high, low := utf16.EncodeRune(r)
			out = fmt.Appendf(out, `\u%04x\u%04x`, high, low)
		default:
			out = fmt.Appendf(out, `\u%04x`, r)
		}
		text = text[n:]
	}
	return out
}
