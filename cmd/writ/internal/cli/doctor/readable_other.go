//go:build !unix

package doctor

import "context"

func (*doctor) checkReadable(context.Context) {}
