package writfile

import (
	"fmt"
	"io"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/gate"
)

// Warnings returns what the policy says about a signed file: an unknown requester, and signatures
// that don't count. policy may be nil.
func Warnings(policy *gate.Policy, now time.Time, file *File) []string {
	if policy == nil {
		return nil
	}
	var warnings []string
	if d := policy.Document().WarnAboutRequester(file.Terms().RequestedBy); d != nil {
		warnings = append(warnings, d.Error())
	}
	for _, s := range CheckSignatures(now, policy, file) {
		if !*s.Counts {
			warnings = append(warnings, fmt.Sprintf("signature by %s: does not count: %s", s.Key, s.Note))
		}
	}
	return warnings
}

// A Signature is a signature in a file. Without a policy only its key is known.
type Signature struct {
	Key    string `json:"key"` // claimed fingerprint
	Person string `json:"person,omitempty"`
	Counts *bool  `json:"counts,omitempty"`
	Note   string `json:"note,omitempty"`
}

// CheckSignatures finds who made each signature, and whether the signature counts.
func CheckSignatures(now time.Time, policy *gate.Policy, f *File) []Signature {
	var a gate.Approvals
	switch {
	case f.Order != nil:
		a = gate.CountApprovals(now, policy, f.Order)
	case f.Resolution != nil:
		a = gate.CountResolutionApprovals(now, policy, f.Resolution)
	case f.Standing != nil:
		a = gate.CountStandingOrderApprovals(now, policy, f.Standing)
	default:
		a = gate.CountUnfreezeApprovals(now, policy, f.Unfreeze)
	}
	views := make([]Signature, len(a.Signatures))
	for i, s := range a.Signatures {
		counts := s.Fault == ""
		views[i] = Signature{Key: s.Key, Person: s.Person, Counts: &counts, Note: s.Why}
	}
	return views
}

// SignedText prints what to do next with a new file. pae is the file with the bytes to sign elsewhere, or "".
func (f *File) SignedText(w io.Writer, path, pae string) {
	switch signedBy := f.SignedBy(); {
	case len(signedBy) > 0:
		fmt.Fprintf(w, "%s: signed with %s.\nNext: writ cosign %s (if the role needs more people), then %s %s\n",
			path, signedBy[0], files.ShellWord(path), f.SubmitCommand(), files.ShellWord(path))
	case pae == "":
		fmt.Fprintf(w, "%s: not signed yet.\nNext: writ cosign %s --key FILE, or --pae FILE for the bytes to sign elsewhere\n",
			path, files.ShellWord(path))
	default:
		fmt.Fprintf(w, "%s: not signed yet.\n%s", path, signElsewhere(f.Namespace(), pae, "cosign "+files.ShellWord(path)))
	}
}
