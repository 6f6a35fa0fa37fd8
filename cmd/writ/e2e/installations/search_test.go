//go:build slow || long

package installations

import (
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/domain/clocktest"
)

// judgeSearch searches for each name and the VMID of a guest's story. Activity must find all of its ops, and writ ops those on the
// guest itself.
func (w *world) judgeSearch(g *guest, s story) {
	var all ops.OpList
	if !w.get(w.at, "/v1/ops?limit=500", &all) {
		return
	}
	told := slices.DeleteFunc(all.Ops, func(o ops.OpItem) bool { return !slices.Contains(s.Orders, o.Nonce[:8]) })

	for _, word := range append(slices.Clone(s.Names), fmt.Sprint(g.VMID)) {
		clocktest.Pass(100 * time.Millisecond) // the searches must stay below the rate limit

		var activity ops.Activity
		var listed ops.OpList
		w.get(w.at, "/v1/activity?limit=500&kind=operation&search="+url.QueryEscape(word), &activity)
		w.ask(&listed, "ops --limit 500 --guest", word)

		for _, o := range told {
			if !slices.ContainsFunc(activity.Items, func(item ops.ActivityItem) bool { return item.Op.Nonce == o.Nonce }) {
				w.breach("law 6, search", "a search for %s lacks %s %.8s of %s", word, o.Class, o.Nonce, g)
			}

			isListed := slices.ContainsFunc(listed.Ops, func(other ops.OpItem) bool { return other.Nonce == o.Nonce })
			if isListed != (o.Target.Guest != nil) {
				w.breach("law 6, search", "writ ops --guest %s lists %s %.8s of %s: %t", word, o.Class, o.Nonce, g, isListed)
			}
		}
	}
}
