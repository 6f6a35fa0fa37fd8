//go:build !unix

package setup

import "context"

func (*doctor) checkReadable(context.Context) {}
