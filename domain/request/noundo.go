package request

import (
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/signedop"
)

// NoBinLabel marks the requests for which HasNoUndo is true, wherever people decide on them.
const NoBinLabel = "NO RECYCLE BIN"

// HasNoUndo reports whether a document destroys data that doesn't wait in the recycle bin first. The document alone decides:
// without set_aside, a policy with undo can refuse the writ, but never delays it.
func HasNoUndo(d signedop.Document) bool {
	waitsInBin := d.SetAside != "" && !d.AtOnce
	return !waitsInBin && d.Intent().About().Takes != class.TakesNothing
}
