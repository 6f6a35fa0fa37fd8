package access

import "context"

// GrantWipeCommand grants the rights to wipe pools. They are nearly an administrator's, so no other command does.
const GrantWipeCommand = "sudo writ setup --wipe-rights yes"

// wipePrivilege on / shows that an administrator has granted these rights.
const wipePrivilege = "Sys.Modify"

// HasWipeRights asks the host whether the service has been granted the rights to wipe pools.
func (h *Reader) HasWipeRights(ctx context.Context) (bool, error) {
	byPath, err := h.permissionsOf(ctx, h.Service.Mode() == ModeAttempt, "/")
	_, held := byPath["/"][wipePrivilege]
	return held, err
}

// HasWipeRightsIn is HasWipeRights for rights that were read already.
func (h *Reader) HasWipeRightsIn(a *Access) bool {
	who := h.TokenID
	if h.Service != nil {
		who = h.Service.User
	}
	_, held := a.Privileges(who, "/")[wipePrivilege]
	return held
}
