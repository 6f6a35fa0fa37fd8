package service

import (
	httprequests "github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/domain/bin/keeper"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections/requests"
	"github.com/writ-pve/writ/projections/status"
)

// Released interfaces get no new methods, so packages find newer ones by type assertions, and silently do without them. These
// lines check the types that the service passes. A wrapper around one of them needs a line, too.
var (
	_ keeper.StorageProber = (*proxmox.Host)(nil)
	_ keeper.StorageHost   = (*proxmox.Host)(nil)
	_ request.AheadReader  = (*proxmox.Host)(nil)
	_ request.Index        = (*requests.List)(nil)
	_ request.Recovery     = keepingEngine{}
	_ httprequests.Orders  = (*request.Desk)(nil)
	_ httprequests.Finder  = (*status.Ops)(nil)
	_ eventstore.Stepper   = (*pebblestore.Store)(nil)
	_ eventstore.Stepper   = (*ledger.Ledger)(nil)
)
