package host

import (
	"strings"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// A guest that writ can't read may use the volumes that an op takes. People can accept that risk, but a standing order can't. After
// a wait, people have only accepted it for the guests that their plan named.

// FieldUnread marks the obstacle of such guests. It only holds a waiting guest, whereas op.FieldUsers strands it.
const FieldUnread = "unread"

// OfflineWarning tells approvers which nodes were off when a plan was made; empty if that didn't matter. It names no guest, because
// a task's log has readers who may not see those.
func OfflineWarning(plan op.Plan) string {
	var nodes []string
	for _, gap := range plan.Unknown {
		if gap.Kind != op.GapOffline || gap.Unread == nil {
			continue
		}
		for _, unread := range *gap.Unread {
			nodes = append(nodes, "on node "+unread.Node)
		}
	}

	if len(nodes) == 0 {
		return ""
	}
	return "Guests on a node that was off may use its disks: check those " + strings.Join(nodes, " and ") + " before you approve it"
}

// UnshownUnread returns an obstacle if people's op has waited, and a guest that they weren't shown can't be read. [Unmet] covers
// standing orders. A post-dated file can't prove what its signers saw, so none count as shown.
func UnshownUnread(doc signedop.Document, seen op.Observed, shown op.UnreadList) op.Obstacles {
	unshown := seen.Skipped.All().Without(shown)
	if doc.StandingOrder != "" || doc.AtOnce || len(unshown) == 0 {
		return nil
	}

	seen.NotSeen = unshown.Short().Texts()
	return unreadObstacle(FieldUnread, seen)
}

// needsPeople returns an obstacle if an op under a standing order depends on a guest that can't be read.
func needsPeople(doc signedop.Document, seen op.Observed) op.Obstacles {
	switch {
	case doc.StandingOrder == "" || len(seen.NotSeen) == 0:
		return nil
	case doc.SetAside != "":
		return unreadObstacle(FieldUnread, seen)
	}
	return unreadObstacle(op.FieldUsers, seen)
}

func unreadObstacle(field string, seen op.Observed) op.Obstacles {
	remedy := "start the node, move its guests"
	if len(seen.Unread) > 0 {
		remedy = "run writ doctor"
	}
	return op.Obstacles{op.Obstaclef(field,
		"%s can't be read, and may use its disks; %s, or request this again and approve it", list(seen.NotSeen), remedy)}
}
