package pvesim

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"io"
	"log"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// nodeListener is the listener of a node.
type nodeListener struct {
	addr      string // with the real port, once open
	handler   http.Handler
	tls       atomic.Pointer[tls.Config] // nil for plain HTTP
	authority *authority                 // the cluster's; nil for plain HTTP
	pipes     *pipes                     // nil for a socket
	busy      inFlight
	conns     connAges

	mu   sync.Mutex // guards srv and done
	srv  *http.Server
	done chan struct{}
}

// inFlight counts running handlers. Unlike a WaitGroup, it allows new requests during wait.
type inFlight struct {
	mu   sync.Mutex // guards the fields below
	n    int
	idle chan struct{} // closed when n falls to zero; nil without waiters
}

func (f *inFlight) add(n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.n += n
	if f.n == 0 && f.idle != nil {
		close(f.idle)
		f.idle = nil
	}
}

func (f *inFlight) wait() {
	f.mu.Lock()
	if f.n == 0 {
		f.mu.Unlock()
		return
	}
	if f.idle == nil {
		f.idle = make(chan struct{})
	}
	idle := f.idle
	f.mu.Unlock()
	<-idle
}

func (ns *nodeListener) serve(w http.ResponseWriter, r *http.Request) {
	ns.busy.add(1)
	defer ns.busy.add(-1)
	ns.handler.ServeHTTP(w, r)
}

// idle is how long the host waits for a silent client.
const idle = 5 * time.Second

// Open starts to listen, unless the node already does.
func (ns *nodeListener) Open() error {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if ns.srv != nil {
		return nil
	}

	l, err := ns.listen()
	if err != nil {
		return err
	}
	ns.addr = l.Addr().String()
	if ns.tls.Load() != nil {
		l = tls.NewListener(l, &tls.Config{
			MinVersion:         tls.VersionTLS12,
			GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return ns.tls.Load(), nil },
		})
	}

	srv := &http.Server{
		Handler: http.HandlerFunc(ns.serve), IdleTimeout: idle, ReadHeaderTimeout: idle,
		ErrorLog:    log.New(io.Discard, "", 0),
		ConnState:   ns.conns.note,
		ConnContext: countRequests,
	}

	done := make(chan struct{})
	ns.srv, ns.done = srv, done
	go func() {
		defer close(done)
		_ = srv.Serve(hostListener{l}) // returns ErrServerClosed
	}()
	return nil
}

// show makes new connections get a certificate. As after a restart of pveproxy, earlier TLS sessions can't be resumed.
func (ns *nodeListener) show(pair *tls.Certificate) {
	// Only HTTP/1, like the real server.
	conf := &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: []string{"http/1.1"}, Certificates: []tls.Certificate{*pair}}
	var key [32]byte
	_, _ = rand.Read(key[:])
	conf.SetSessionTicketKeys([][32]byte{key})
	ns.tls.Store(conf)
}

func (ns *nodeListener) listen() (net.Listener, error) {
	if ns.pipes != nil {
		return ns.pipes.listen(ns.addr), nil
	}
	var lc net.ListenConfig
	return lc.Listen(context.Background(), "tcp", ns.addr)
}

// Reload closes all connections after their current request.
func (ns *nodeListener) Reload() {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if ns.srv == nil {
		return
	}
	ns.conns.reload()
	ns.srv.SetKeepAlivesEnabled(false) // closes the idle ones
	ns.srv.SetKeepAlivesEnabled(true)
}

// connAges records the number of reloads before each connection was opened.
type connAges struct {
	mu    sync.Mutex // guards the fields below
	age   int
	since map[net.Conn]int
}

func (a *connAges) reload() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.age++
}

// note closes connections that become idle after a reload.
func (a *connAges) note(c net.Conn, state http.ConnState) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch state {
	case http.StateNew:
		if a.since == nil {
			a.since = map[net.Conn]int{}
		}
		a.since[c] = a.age
	case http.StateIdle:
		if a.since[c] < a.age {
			_ = c.Close()
		}
	case http.StateHijacked, http.StateClosed:
		delete(a.since, c)
	case http.StateActive:
	}
}

// Stop closes the listener and its connections.
func (ns *nodeListener) Stop() {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if ns.srv == nil {
		return
	}
	_ = ns.srv.Close()
	<-ns.done
	ns.srv = nil
}
