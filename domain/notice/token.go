package notice

import (
	"fmt"
	"time"
)

// OfExpiringToken returns the reminder to renew writ's API token for Proxmox VE. Its id changes daily, so it is repeated
// each day.
func OfExpiringToken(token string, expires, now time.Time) Notice {
	title := "writ's token for Proxmox VE expires on " + clockTime(expires)
	if !expires.After(now) {
		title = "writ's token for Proxmox VE has expired"
	}
	return Notice{
		ID: fmt.Sprintf("token-%d-%s", expires.Unix(), now.UTC().Format("20060102")), Kind: Alarm, At: now, Title: title,
		Text:    "Without " + token + ", writ can't run any operation. To renew it, run this on writ's machine: sudo writ setup",
		Details: map[string]string{"token": token, "expires": expires.UTC().Format(time.RFC3339)},
	}
}
