package service

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/writ-pve/writ/adapters/changefiles"
	"github.com/writ-pve/writ/adapters/gateway"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/instances"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/client/orders"
	"github.com/writ-pve/writ/domain/op"
)

// maxGatewayConnections leaves file handles for the ledger. Tests lower it.
var maxGatewayConnections = 2048

// A gatewayServer serves tools that only know the API of Proxmox VE, if configured.
type gatewayServer struct {
	settled sync.Once // see lastRecycled
	service *Service

	server  *http.Server // nil unless it serves
	relay   *gateway.Relay
	callers *gateway.Callers
	clients *clientsFile
	// checker tries the secrets that the service keeps for clients. Checkups may begin before the gateway does.
	checker atomic.Pointer[gateway.Callers]
	// end closes consoles, which may stay open indefinitely.
	end context.CancelFunc

	taskWatcher *client.TaskWatcher
	orders      *orders.Desk
}

var (
	_ drainer = (*gatewayServer)(nil)
	_ closer  = (*gatewayServer)(nil)
)

func (g *gatewayServer) start(ctx context.Context, w *workers) error {
	s := g.service
	c := s.opts.Config
	if c.Serve.ProxmoxListen == "" || s.opts.SocketOnly {
		return nil
	}

	seen := files.Stat(c.Serve.ProxmoxClientsFile)
	named, err := c.ReadGatewayClients()
	if err != nil {
		return err
	}
	g.clients = &clientsFile{conf: c, log: s.opts.Log, revocations: &s.revocations, seen: seen, configured: named}
	g.clients.applyRevocations()

	host, _, err := pvehost.Endpoint(c)
	if err != nil {
		return err
	}
	tlsConf, scheme, err := c.LoadGatewayTLS(s.opts.Log)
	if err != nil {
		return err
	}

	transport := pvehost.NewTransport(s.Host, s.trust.TLSAt)
	g.callers = gateway.NewCallers(gateway.CallersConfig{
		Host: host, Front: transport.Front, Transport: transport, Now: clock.System{}.Now,
		Clients: g.clients.current, Accepted: markKnown, ReadInLane: s.Host.ReadInLane,
	})
	g.checker.Store(gateway.NewCallers(gateway.CallersConfig{Host: host, Front: transport.Front, Transport: transport, Now: clock.System{}.Now}))
	g.relay = gateway.NewRelay(gateway.RelayConfig{
		Host: host, Front: transport.Front, Transport: transport, Credential: g.callers.Behind, Cookies: route.CookiePrefix, Accepted: markKnown,
		Observe: s.metrics.GatewayRequest, Log: s.opts.Log,
	})

	listener := s.opts.GatewayListener
	if listener == nil {
		if listener, err = localenv.Listen(ctx, "tcp", c.Serve.ProxmoxListen); err != nil {
			return fmt.Errorf("serve.proxmox_listen: %w", err)
		}
	}
	g.recordChanges()
	collectors{s}.enrollInChanges(ctx)

	running, end := context.WithCancel(context.WithoutCancel(ctx))
	g.end = end
	g.server = gateway.NewServer(running, route.CountRequests(g.handler(running)), tlsConf, s.opts.Log)
	g.server.ConnContext = route.WithConn
	limited := route.LimitListener(listener, maxGatewayConnections)
	limited.WriteTimeout = gateway.Stall
	s.GatewayURL = scheme + "://" + listener.Addr().String()

	w.run(func(context.Context) {
		defer transport.Close()
		if err := serveGateway(g.server, limited); !errors.Is(err, http.ErrServerClosed) {
			s.reportFailure(fmt.Errorf("serve the Proxmox VE gateway: %w", err))
		}
	})
	w.every(orders.ReconcileEvery, func(ctx context.Context) { s.reportTo(attention.ContinuingCalls)(g.orders.Reconcile(ctx)) })
	s.opts.Log.Info("the gateway provides the API of Proxmox VE for tools", "url", s.GatewayURL, "host", host.String())
	return nil
}

// recordChanges begins to record the changes that pass the gateway.
func (g *gatewayServer) recordChanges() {
	s := g.service
	c := s.opts.Config
	folder, reserve := c.Serve.ProxmoxChanges, c.Limits.DiskReserve
	s.Changes = changefiles.Open(folder, changefiles.Options{
		Instance: c.Instance,
		Keep:     time.Duration(c.Serve.ProxmoxChangesKeep),
		Required: c.Serve.ProxmoxChangesRequired,
		Now:      clock.System{}.Now,
		Log:      s.opts.Log,
		Lock:     files.TryLock,
		// Callers must not be able to fill the disk, on which the ledger may be.
		CheckSpace: func(used uint64) error {
			free, err := pebblestore.FreeSpace(folder)
			if err == nil && free < used+uint64(reserve) {
				err = fmt.Errorf("its disk has %s free, and the changes take %s: free or add space, or lower serve.proxmox_changes_keep",
					config.ByteSize(free), config.ByteSize(used))
			}
			return err
		},
	})
}

// markKnown protects a caller's connection from eviction.
func markKnown(ctx context.Context) { route.ConnOf(ctx).MarkKnown() }

func serveGateway(srv *http.Server, l net.Listener) error {
	if srv.TLSConfig != nil {
		return srv.ServeTLS(l, "", "")
	}
	return srv.Serve(l)
}

func (g *gatewayServer) drain() func(context.Context) error { return g.shutDown }

// shutDown lets running calls finish until ctx ends.
func (g *gatewayServer) shutDown(ctx context.Context) error {
	if g.server == nil {
		return nil
	}
	defer g.end()
	if err := g.server.Shutdown(ctx); err != nil {
		return errors.Join(fmt.Errorf("end requests of the Proxmox VE gateway: %w", err), g.server.Close())
	}
	return nil
}

// close ends the work that calls have left behind.
func (g *gatewayServer) close() error {
	if g.orders == nil {
		return nil // the start ended before the record of changes was opened
	}
	g.orders.Stop()
	g.taskWatcher.Stop()
	return g.service.Changes.Close()
}

// A clientsFile follows the file of the gateway's clients. It checks the file for every call, so that a client has its name,
// and with it its standing order, as soon as the command that added it has ended.
type clientsFile struct {
	conf        *config.Config
	log         *slog.Logger
	revocations *revocationsWatch

	mu         sync.Mutex
	seen       fs.FileInfo            // before the last read
	configured *config.GatewayClients // at the last read that succeeded
	revoked    int                    // how many revocations were known
	clients    gateway.Clients
	digest     op.Digest // of the clients
}

// current returns the clients. An unreadable file changes nothing, but revocations apply even then.
func (f *clientsFile) current() gateway.Clients {
	f.mu.Lock()
	defer f.mu.Unlock()

	if f.revoked != f.revocations.current().Count() {
		f.applyRevocations()
	}

	path := f.conf.Serve.ProxmoxClientsFile
	now := files.Stat(path)
	if files.Unchanged(f.seen, now) {
		return f.clients
	}
	f.seen = now
	named, err := f.conf.ReadGatewayClients()
	if err != nil {
		f.log.Error("can't reload the gateway's clients, keeping the old ones", "file", path, "err", err)
		return f.clients
	}
	f.configured = named
	f.applyRevocations()
	f.log.Info("the gateway's clients were reloaded", "file", path, "clients", len(f.clients))
	return f.clients
}

// applyRevocations puts the configured clients in force, except those that were removed at another instance.
func (f *clientsFile) applyRevocations() {
	revoked := f.revocations.current()
	valid := revoked.ValidClients(f.configured)
	f.revoked, f.clients, f.digest = revoked.Count(), valid.Callers(), instances.DigestOfClients(valid.Clients)
}

// clientsDigest covers the clients in force. A gateway that is off has none.
func (g *gatewayServer) clientsDigest() op.Digest {
	if g.clients == nil {
		return instances.DigestOfClients(nil)
	}

	g.clients.current()
	g.clients.mu.Lock()
	defer g.clients.mu.Unlock()
	return g.clients.digest
}
