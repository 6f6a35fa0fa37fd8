package people

import (
	"context"

	"github.com/writ-pve/writ/cmd/writ/internal/cli/powerchange"
	"github.com/writ-pve/writ/cmd/writ/internal/standingpreset"
)

// askVoidClicks returns the orders for clicks to void, once a second person must approve.
func (e enrolment) askVoidClicks(ctx context.Context, given string, secondIsNew bool) ([]standingpreset.ClickOrder, error) {
	voids, err := e.YesOrNo(ctx, false, "void-clicks", given, "", false)
	if err != nil || (given == "" && !secondIsNew) {
		return nil, err
	}

	orders, err := standingpreset.ForClicks(ctx, e.service)
	if err != nil || len(orders) == 0 {
		return nil, err
	}

	if voids || (given == "" && e.CanAsk()) {
		powerchange.Plan{Void: standingpreset.Nonces(orders)}.Show(ctx, e.Err, e.service, e.Now())
	}
	if given == "" {
		e.Say("A standing order destroys the guests that %s removes. It doesn't count\n"+
			"while a second person must approve. Unless you void it, it counts again if you\ngo back to one person.\n%s",
			standingpreset.Logins(orders), standingpreset.StrandsText)
		if !e.CanAsk() {
			e.Say("To void it, add --void-clicks yes.")
		}
		voids, err = e.YesOrNo(ctx, e.CanAsk(), "void-clicks", "", "Void the standing order for clicks", e.CanAsk())
	}

	if !voids {
		return nil, err
	}
	return orders, err
}
