package notice

import (
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// OfKeep returns the notice of a keep that no person chose; nil for others.
//
// Deprecated: Use [OfKeepWithWarning].
func OfKeep(e *bin.Kept, r request.Request, d signedop.Document) *Notice {
	return OfKeepWithWarning(e, r, d, "")
}
