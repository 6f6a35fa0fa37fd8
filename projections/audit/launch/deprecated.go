package launch

import "github.com/writ-pve/writ/domain/op"

// RequestMismatch is like CompareRequest, but returns the obstacle's text.
//
// Deprecated: Use [CompareRequest].
func RequestMismatch(s *op.Started, l *op.Launching) string { return CompareRequest(s, l).String() }
