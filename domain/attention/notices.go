package attention

import "time"

// A Delivery is the delivery status of one recipient's notices.
type Delivery struct {
	Recipient string
	// WaitingSince is when the recipient became unreachable; zero if no notice waits.
	WaitingSince time.Time
	// Lost says why the newest notice was given up; empty if it has arrived.
	Lost string
}

// OfDelivery lists a recipient whose notices don't arrive.
func OfDelivery(d Delivery, now time.Time) []Entry {
	e := Entry{
		Kind: Notices, Subject: d.Recipient, Notify: IfLasting,
		Remedy: "Find the cause with sudo writ notify test. After a change of the configuration, restart the service",
	}
	switch {
	case d.Lost != "":
		e.Text = "Notices don't reach " + d.Recipient + ": " + brief(d.Lost)
	case !d.WaitingSince.IsZero() && now.Sub(d.WaitingSince) >= failingFor:
		e.Text = "Notices haven't reached " + d.Recipient + " since " + d.WaitingSince.UTC().Format(time.RFC3339)
		e.Remedy = "One notice keeps failing, and holds back the later ones, even if a test arrives. " +
			"The service's log says why: sudo journalctl -u writ -e. After a change of the configuration, restart the service"
	default:
		return nil
	}
	return []Entry{e}
}
