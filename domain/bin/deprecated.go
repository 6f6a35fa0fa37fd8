package bin

import "github.com/writ-pve/writ/domain/op"

// Keeps is the earlier name of [VoidedByKeep].
//
// Deprecated: Use [VoidedByKeep].
func Keeps(o *op.Op) bool { return VoidedByKeep(o) }
