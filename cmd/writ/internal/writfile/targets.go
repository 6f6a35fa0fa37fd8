package writfile

import (
	"fmt"
	"io"
	"strings"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
)

// describeTargets prints the members of a standing order's on, and what they cover together.
func describeTargets(w io.Writer, s signedop.StandingOrder) {
	lists := 0
	describe := func(name string, items []string) {
		if len(items) > 0 {
			describeTerm(w, name, strings.Join(items, ", "))
			lists++
		}
	}
	describe("VMIDs", s.On.VMIDs)
	describe("Pools", s.On.Pools)
	describe("Storages", s.On.Storages)

	if lists > 1 {
		describeTerm(w, "", "These lists add up: a target only has to match one of them.")
	}
	if note := gate.StorageNote(s.Classes, s.On.Storages); note != "" {
		describeTerm(w, "", text.Capitalize(note)+".")
	}
}

// WarnOfIdleTargets warns if a standing order's VMIDs or pools limit nothing.
func WarnOfIdleTargets(w io.Writer, s signedop.StandingOrder) {
	if warning := gate.TermsWarning(s); warning != "" {
		fmt.Fprintf(w, "\n  Warning: %s.\n", warning)
	}
}
