package ops

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/audit"
)

// notInGuestNames are characters that the names of backups and of most volumes have. A guest's name must be a DNS name.
const notInGuestNames = ":/_"

// ownerOf returns the VMID in the name of a disk or backup; 0 if it has none.
func ownerOf(volume string) int {
	name := op.ParseVolumeID(volume)
	return cmp.Or(name.NamedAfter, name.BackupOwner, op.ParseVolumeName(volume).NamedAfter) // a backup server's names have colons
}

// mayBeVolume reports whether a word that names no guest is worth a search of the whole ledger.
func (f *whyFlags) mayBeVolume(given string) bool {
	readsAllAnyway := f.verify || f.store != "" || f.export != ""
	return readsAllAnyway || ownerOf(given) != 0 || strings.ContainsAny(given, notInGuestNames)
}

// whyGuestOrVolume tries a word as a guest first, because a guest may be named like a disk. A pipe only allows one try.
func (a *app) whyGuestOrVolume(cmd *cobra.Command, f *whyFlags, given string) (guest whyAnswer, err error) {
	if f.canReadTwice() || ownerOf(given) == 0 || !strings.ContainsAny(given, notInGuestNames) {
		guest, err = a.whyGuest(cmd, f, given)
		if err != nil || len(guest.Guests) > 0 || !f.canReadTwice() || !f.mayBeVolume(given) {
			return guest, err
		}
	}

	volume, err := a.whyVolume(cmd, f, given)
	volume.isOfVolume = volume.Order != nil || len(volume.Guests) > 0
	if err != nil || volume.isOfVolume {
		return volume, err
	}
	return guest, nil
}

// whyVolume explains the newest op on a disk or backup. It adds the stories of the guests that the volume is named after, because it
// may have gone with its guest, or outside writ.
func (a *app) whyVolume(cmd *cobra.Command, f *whyFlags, volume string) (s whyAnswer, err error) {
	owner := ownerOf(volume)
	if owner != 0 {
		if s, err = a.whyGuest(cmd, f, strconv.Itoa(owner)); err != nil {
			return s, err
		}
		s.guest, s.Order = strconv.Itoa(owner), nil
	}
	if !f.canReadTwice() {
		return s, nil
	}

	onVolume, err := search(a, cmd, f, audit.OpsOnVolume, volume)
	switch {
	case err != nil:
		return s, err
	case len(onVolume) == 0 && len(s.Guests) > 0:
		s.Note = strings.TrimSpace(fmt.Sprintf("No operation on record has %s as its own target. Its name belongs to guest %d. %s",
			volume, owner, s.Note))
		return s, nil
	case len(onVolume) == 0:
		return s, nil
	}

	var earlier []string
	for _, c := range onVolume[:len(onVolume)-1] {
		earlier = append(earlier, strings.TrimSuffix(c.NonceShort, "…"))
	}
	if len(earlier) > 0 {
		s.Note = strings.TrimSpace("The newest operation on a volume with that name follows. The earlier ones are " +
			strings.Join(earlier, ", ") + ". " + s.Note)
	}

	s.Candidates = nil
	s.Order, err = search(a, cmd, f, audit.Why, string(onVolume[len(onVolume)-1].Nonce))
	return s, err
}
