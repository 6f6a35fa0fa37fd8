package attention

import (
	"fmt"
	"slices"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/internal/text"
)

// OfPins returns one entry for the temporary protections of backups that are missing, and one for those that remain after their wait.
// A site may be unable to change its storage, and writ keeps trying. So they are advice, and send no notice.
func OfPins(troubles []bin.PinTrouble) (all []Entry) {
	missing := slices.DeleteFunc(slices.Clone(troubles), func(t bin.PinTrouble) bool { return t.Remain })
	if len(missing) > 0 {
		all = append(all, Entry{
			Kind: Advice, Subject: "missing pins", Notify: Elsewhere, NeedsHost: true, View: "bin",
			Text:   "writ hasn't protected all earlier backups of " + pinTroubleText(missing),
			Remedy: "Remove the cause, or take the guest out of its backup jobs. writ bin lists each guest",
		})
	}

	remaining := slices.DeleteFunc(slices.Clone(troubles), func(t bin.PinTrouble) bool { return !t.Remain })
	if len(remaining) > 0 {
		all = append(all, Entry{
			Kind: Advice, Subject: "remaining pins", Notify: Elsewhere, NeedsHost: true,
			Text:   "The wait is over, but a temporary protection may remain on backups of " + pinTroubleText(remaining),
			Remedy: "Remove the cause. writ keeps trying, at least every three hours",
		})
	}
	return all
}

// pinTroubleText names the first guest with its cause, and counts the others.
func pinTroubleText(troubles []bin.PinTrouble) string {
	first := troubles[0]
	if len(troubles) == 1 {
		return fmt.Sprintf("guest %d: %s", first.VMID, brief(first.Why))
	}
	return fmt.Sprintf("%s. For guest %d: %s", text.Count(len(troubles), "guest", "guests"), first.VMID, brief(first.Why))
}
