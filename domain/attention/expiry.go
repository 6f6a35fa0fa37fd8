package attention

import (
	"fmt"
	"time"
)

// warningPeriod is less than the 30 days before its end at which ACME clients renew a certificate.
const warningPeriod = 14 * 24 * time.Hour

// A caller's token that is valid for less than a week is meant to expire. An expired one is listed for a week.
const week = 7 * 24 * time.Hour

// ExpiresSoon reports whether a certificate or token should have been renewed by now. Some only last hours.
func ExpiresSoon(from, until, now time.Time) bool {
	return until.Sub(now) < min(warningPeriod, until.Sub(from)/4)
}

// OfOwnCertificate lists a certificate of the service that should have been renewed.
func OfOwnCertificate(file string, from, until, now time.Time) []Entry {
	if !ExpiresSoon(from, until, now) {
		return nil
	}
	return []Entry{expiry(Certificate, "The service's certificate "+file, until, now,
		"Renew it, and find out why automatic renewal failed. The service loads the new files automatically")}
}

// OfDatabaseCertificate lists a certificate for the ledger's database that should have been renewed. subject says which one of the
// chain it is.
func OfDatabaseCertificate(subject string, from, until, now time.Time) []Entry {
	if !ExpiresSoon(from, until, now) {
		return nil
	}
	return []Entry{expiry(Certificate, fmt.Sprintf("The certificate %q for the ledger's database", subject), until, now,
		"After that, writ can't connect, so it can't keep guests or send notices. Renew the certificate, and restart the database")}
}

// OfNodeCertificate is the entry of a node's certificate that should have been renewed.
func OfNodeCertificate(url string, until, now time.Time) Entry {
	return expiry(Certificate, "The certificate of Proxmox VE at "+url, until, now,
		"writ can't use the node with an expired certificate. Renew it there: pvenode acme cert renew, or pvecm updatecerts --force")
}

// OfCallerToken lists a caller's token that should have been renewed.
func OfCallerToken(name string, created, expires, now time.Time) []Entry {
	longLived := expires.Sub(created) >= week
	if !longLived || now.Sub(expires) >= week || !ExpiresSoon(created, expires, now) {
		return nil
	}
	return []Entry{expiry(Token, "The token of "+name, expires, now,
		fmt.Sprintf("If it is still needed, run sudo writ token create %s --replace --expires 90d. Otherwise revoke it", name))}
}

// OfHostToken is the entry of the service's API token, once that is due for renewal.
func OfHostToken(credential string, expires, now time.Time) Entry {
	return expiry(Token, "writ's token for Proxmox VE", expires, now,
		"Without "+credential+", no operation can run. To renew it, run this on the service's machine: sudo writ setup")
}

// expiry says that something expires. People get another notice once that has happened.
func expiry(kind Kind, what string, expires, now time.Time, remedy string) Entry {
	verb := "expires"
	if !now.Before(expires) {
		verb = "expired"
	}
	text := fmt.Sprintf("%s %s on %s", what, verb, expires.UTC().Format(time.RFC3339))
	return Entry{Kind: kind, Subject: what, Edition: text, Text: text, Remedy: remedy}
}
