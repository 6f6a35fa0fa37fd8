package proxmox

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/executor"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// Host is a Proxmox VE cluster. Its methods may be called concurrently.
type Host struct {
	*inventory.Cluster

	// Access reads who has which rights and which the service needs.
	Access *access.Reader

	service  *access.ServiceUser // nil if there is none
	launcher *executor.Launcher
	zfs      zfsLists
}

// New makes a Host and checks its configuration. It sends nothing. A nil logger discards.
func New(c Config, log *slog.Logger) (*Host, error) {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	if err := c.check(); err != nil {
		return nil, fmt.Errorf("configure proxmox: %w", err)
	}

	tlsConf, err := api.TLSConfig(c.CAPEM, c.Fingerprints)
	if err != nil {
		return nil, fmt.Errorf("configure proxmox: %w", err)
	}
	client, err := api.NewClient(api.Options{
		BaseURL: c.BaseURL, Nodes: c.Nodes, TokenID: c.TokenID, Secret: c.Secret, TLS: tlsConf, TLSAt: c.TLSAt,
		PollTimeout: c.PollTimeout, ReadOnly: c.ForSigner, Dial: c.Dial, Carrier: c.Carrier, Observe: c.Observe,
	})
	if err != nil {
		return nil, fmt.Errorf("configure proxmox: %w", err)
	}

	cluster := inventory.NewCluster(client)
	var service *access.ServiceUser
	if c.ServiceUser != "" {
		service = access.NewServiceUser(cluster, c.ServiceUser, c.ServicePassword, c.AttemptRole, c.AttemptLease)
		cluster.UserReader, cluster.ServiceUser = service, c.ServiceUser
	}
	if c.ForSigner {
		cluster.Signer = new(inventory.Signer)
	}

	l := executor.NewLauncher(&executor.Connection{Cluster: cluster, Service: service}, c.LaunchTimeout, c.WipePassword, log)
	l.Digest = func(ctx context.Context, a host.Attempt, seen op.Observed) (string, error) {
		return planDigest(ctx, cluster, a, seen)
	}

	return &Host{
		Cluster:  cluster,
		Access:   &access.Reader{Cluster: cluster, Service: service, RolePrefix: c.RolePrefix},
		service:  service,
		launcher: l,
	}, nil
}

// Credential returns the name of the configured API token.
func (h *Host) Credential() string { return h.TokenID }

// Register returns the host's record of attempts, which are the service user's tokens. It is nil with a shared token.
func (h *Host) Register() host.Register {
	if h.service == nil {
		return nil
	}
	return h.service
}

// Entries returns the host's record of orders that were taken back. It is nil with a shared token.
func (h *Host) Entries() host.Entries {
	if h.service == nil {
		return nil
	}
	return h.service
}

// ForeignAttempts is access.ServiceUser.ForeignAttempts. It returns nothing with a shared token.
func (h *Host) ForeignAttempts(ctx context.Context, known func(credential string) bool) ([]string, error) {
	if h.service == nil {
		return nil, nil
	}
	return h.service.ForeignAttempts(ctx, known)
}

// SetProtection implements host.Detacher.
func (h *Host) SetProtection(ctx context.Context, seen op.Observed, on bool) error {
	return h.launcher.SetProtection(ctx, seen, on)
}

// Mode returns which credentials destructive requests use.
func (h *Host) Mode() access.TokenMode { return h.service.Mode() }

// observe reads a target as the class's executor does.
func (h *Host) observe(ctx context.Context, in op.Intent, skip host.Skip) (op.Observed, error) {
	x := h.Executors()[in.Class]
	if x == nil {
		return op.Observed{}, fmt.Errorf("%w: class %s is not carried out here", host.ErrNoExecutor, in.Class)
	}
	return x.Observe(ctx, host.Attempt{Intent: in, Skip: skip})
}

// SetupObstacles returns the obstacles that come from how this service is set up. They only inform people: the op fails without
// an effect anyway.
func (h *Host) SetupObstacles(ctx context.Context, in op.Intent) op.Obstacles {
	switch {
	case in.Class != op.StorageWipe:
	case in.Target.Disk != "":
		if err := h.launcher.NoDiskWipe(); err != nil {
			return op.Obstacles{{Text: err.Error()}}
		}
	case h.Signer == nil || h.service != nil: // a signer's own token says nothing about the service
		if has, err := h.Access.HasWipeRights(ctx); err == nil && !has {
			return op.Obstacles{
				op.Obstaclef("rights", "an administrator must first run %s, which gives writ the rights to wipe pools",
					access.GrantWipeCommand),
			}
		}
	}
	return nil
}

// Executors returns an executor for each class that this Host can carry out.
func (h *Host) Executors() map[op.Class]host.Executor { return h.launcher.Executors() }

// AttemptRoles returns the roles for attempts' tokens of all classes under their default names, each with its only
// privilege.
func AttemptRoles() map[string]string {
	roles, by := make(map[string]string), api.Scope{Role: DefaultAttemptRole}
	for _, privilege := range class.Privileges() {
		roles[by.RoleFor(privilege)] = privilege
	}
	return roles
}

// UserIDs lists the host's users, such as root@pam. The host leaves out those that the token may not audit.
func (h *Host) UserIDs(ctx context.Context) ([]string, error) {
	var rows []struct {
		ID string `json:"userid"`
	}
	if err := h.ReadCluster(ctx, "/access/users", &rows); err != nil {
		return nil, err
	}
	ids := make([]string, len(rows))
	for i, row := range rows {
		ids[i] = row.ID
	}
	return ids, nil
}
