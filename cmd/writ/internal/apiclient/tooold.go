package apiclient

import (
	"errors"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/httpapi/route"
)

// ErrTooOld means that the service lacks something that a command needs. The two only meet during an upgrade.
var ErrTooOld = errors.New("the service is too old for this command: upgrade and restart it, or use the writ of its own version")

// TooOld is the reason of a problem that means ErrTooOld. The client sets it, because such a service can't.
const TooOld = "service-too-old"

// renameIfTooOld corrects the problem of a service that lacks a route or a query parameter. Commands only use those of their own
// version. Otherwise a missing route would look like a missing guest or order.
func renameIfTooOld(p *route.Problem) {
	isUnknown := func(e route.FieldError) bool { return strings.HasPrefix(e.Message, "unknown query parameter") }
	if p.Detail == route.NoSuchPath || p.Reason == route.WrongMethod || slices.ContainsFunc(p.Errors, isUnknown) {
		p.Reason, p.Detail, p.Errors = TooOld, ErrTooOld.Error(), nil
	}
}

// IsTooOld reports whether an error means ErrTooOld.
func IsTooOld(err error) bool {
	p, answered := errors.AsType[*route.Problem](err)
	return errors.Is(err, ErrTooOld) || (answered && p.Reason == TooOld)
}
