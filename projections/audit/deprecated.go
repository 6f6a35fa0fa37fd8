package audit

import (
	"context"
	"io"
)

// CandidatesFor returns the requests and ops for the guests that had a name or VMID, oldest first. Harmless ops, such as the
// recycle bin's own steps, only count if there are no others. It reads the whole source. If a part is damaged, it returns an
// error besides the candidates, because that part may have more.
//
// Deprecated: Use [CandidatesIn].
func CandidatesFor(ctx context.Context, src Reader, guest string) (all []Candidate, damage error) {
	r := NewGuestRecord(guest)
	damage = r.Read(ctx, src)
	return CandidatesIn(r.Stories()), damage
}

// WriteGuestStories writes what became of each guest that had a name or VMID, and then their stories.
//
// Deprecated: Use [WriteNewestStories].
func WriteGuestStories(w io.Writer, guest string, all []*GuestStory) error {
	return WriteNewestStories(w, guest, all, len(all))
}
