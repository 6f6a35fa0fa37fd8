package gateway

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"time"
)

// A Transport sends requests to the host over HTTP/1.1. It ignores proxy settings in the environment.
type Transport struct {
	reads, writes *http.Transport
}

const (
	connectWithin = 30 * time.Second
	// answerWithin is longer than the 30 s after which the host itself gives up.
	answerWithin = 45 * time.Second
	// The host closes a connection after 5 s without a request.
	idleFor = 4 * time.Second
	// Many clients poll at the same time, and a TLS handshake costs more than a request.
	keptConnections = 128
)

// NewTransport returns a transport that verifies the host with conf. dial is optional.
func NewTransport(conf *tls.Config, dial func(ctx context.Context, network, address string) (net.Conn, error)) *Transport {
	if dial == nil {
		dial = (&net.Dialer{Timeout: connectWithin, KeepAlive: 15 * time.Second}).DialContext
	}
	steady := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return writeTimeoutConn{conn}, nil
	}

	// The host closes most connections after one response, and resuming a TLS session is much cheaper than a full handshake.
	conf = conf.Clone()
	conf.ClientSessionCache = tls.NewLRUClientSessionCache(0)
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)

	transport := func() *http.Transport {
		return &http.Transport{
			DialContext: steady, ResponseHeaderTimeout: answerWithin, TLSClientConfig: conf.Clone(),
			TLSHandshakeTimeout: connectWithin, Protocols: protocols,
			// Responses are forwarded as they are, compressed or not.
			DisableCompression:  true,
			MaxIdleConnsPerHost: keptConnections, IdleConnTimeout: idleFor,
			MaxResponseHeaderBytes: 64 << 10,
			WriteBufferSize:        64 << 10, ReadBufferSize: 64 << 10,
		}
	}

	t := &Transport{reads: transport(), writes: transport()}
	// net/http may resend a request that got lost on a reused connection, but never one on a new
	// connection.
	t.writes.DisableKeepAlives = true
	return t
}

// A writeTimeoutConn fails if the host stops reading for a while.
type writeTimeoutConn struct{ net.Conn }

// Write implements io.Writer.
func (c writeTimeoutConn) Write(p []byte) (int, error) {
	_ = c.SetWriteDeadline(time.Now().Add(Stall)) // if it fails, so does Write
	return c.Conn.Write(p)
}

// RoundTrip implements http.RoundTripper.
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method == http.MethodGet {
		return t.reads.RoundTrip(r)
	}
	return t.writes.RoundTrip(r)
}

// Close closes idle connections.
func (t *Transport) Close() { t.reads.CloseIdleConnections() }
