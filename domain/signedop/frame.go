package signedop

import (
	"cmp"
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// A frame holds the members that all kinds of documents share.
type frame struct {
	nonce                op.Nonce
	audience             string
	role, requestedBy    string
	notBefore, expiresAt time.Time
	reason               string
	ofProgram            bool // requestedBy is a program
}

func (f frame) check() error {
	if _, err := op.ParseNonce(string(f.nonce)); err != nil {
		return inField("nonce", err)
	}
	if err := checkAudience(f.audience); err != nil {
		return err
	}
	if err := CheckName(f.role); err != nil {
		return inField("role", err)
	}

	checkRequester := CheckName
	if f.ofProgram {
		checkRequester = CheckClient
	}
	if err := checkRequester(f.requestedBy); err != nil {
		return inField("requested_by", err)
	}

	if err := f.checkTimes(); err != nil {
		return err
	}
	if err := checkText(f.reason, MaxReasonBytes); err != nil {
		return inField("reason", err)
	}
	return nil
}

func (f frame) checkTimes() error {
	if err := cmp.Or(checkWholeSeconds("not_before", f.notBefore), checkWholeSeconds("expires_at", f.expiresAt)); err != nil {
		return err
	}
	if !f.notBefore.Before(f.expiresAt) {
		return malformed("expires_at", "%s is not after not_before, %s", f.expiresAt.Format(timeLayout), f.notBefore.Format(timeLayout))
	}
	return nil
}

func checkWholeSeconds(field string, t time.Time) error {
	_, offset := t.Zone()
	wholeSecondsInUTC := offset == 0 && t.Nanosecond() == 0
	inRange := !t.IsZero() && t.Year() >= 1 && t.Year() <= 9999
	if !wholeSecondsInUTC || !inRange {
		return malformed(field, "%s is %v", t.Format(time.RFC3339Nano), errTimeForm)
	}
	return nil
}
