package proxmox

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/proxmox/api"
)

// CheckPinRights implements host.PinReader. The service user must have the privilege, and the role with which it passes that on to
// an attempt's token.
func (h *Host) CheckPinRights(ctx context.Context) error {
	const privilege, remedy = "Datastore.Allocate", "Run writ setup, which grants that"
	if h.service == nil {
		return errors.New("that needs a service user (host.proxmox.user)")
	}

	need := access.Need{Launch: true, Object: "/storage", Privilege: privilege, Propagates: true}
	switch missing, err := h.Access.MissingPrivileges(ctx, []access.Need{need}); {
	case err != nil:
		return fmt.Errorf("its rights can't be read: %w", err)
	case len(missing) > 0:
		return fmt.Errorf("%s lacks %s on /storage. %s", h.service.User, privilege, remedy)
	}

	rows, err := h.Typed().Roles(ctx)
	if err != nil {
		return fmt.Errorf("its roles can't be read: %w", err)
	}

	role := api.Scope{Role: h.service.Role}.RoleFor(privilege)
	for _, row := range rows {
		if row.RoleID == role && slices.Equal(access.SplitNames(row.Privs), []string{privilege}) {
			return nil
		}
	}
	return fmt.Errorf("it needs the role %s with only %s. %s", role, privilege, remedy)
}
