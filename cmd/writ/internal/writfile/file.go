// Package writfile handles the files that people sign: their flags, their description in plain words, their signatures,
// and the keys that make them.
package writfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/textfile"
)

// ReadWrit reads and parses a writ file.
func ReadWrit(path string) ([]byte, *signedop.Unverified, error) {
	f, err := ReadFile(path)
	switch {
	case err != nil:
		return nil, nil, err
	case f.Order == nil:
		return nil, nil, fmt.Errorf("read writ %s: it is %s: use %s", path, f.kind().article, f.kind().submitCommand)
	}
	return f.Raw, f.Order, nil
}

// A File is a signed file. It has one of the four documents.
type File struct {
	Raw        []byte
	Order      *signedop.Unverified
	Resolution *signedop.UnverifiedResolution
	Standing   *signedop.Unproven[signedop.StandingOrder]
	Unfreeze   *signedop.Unproven[signedop.Unfreeze]
}

// ReadFile reads a signed file of any kind.
func ReadFile(path string) (*File, error) {
	text, err := files.ReadText(path, textfile.MaxEnvelope)
	if err != nil && path == "-" {
		return nil, fmt.Errorf("%w. A dash doesn't stand for standard input here: give the writ's file, or /dev/stdin", err)
	}
	if err != nil {
		return nil, err
	}
	text = textfile.Unwrap(text)
	f, err := ParseFile(signedop.Restore(text))
	switch {
	case err == nil:
		return f, nil
	case bytes.Contains(text, []byte("PRIVATE KEY-----")):
		return nil, fmt.Errorf("%s is a private key, which must never leave your machine: "+
			"give the file that writ sign has made, such as web-3.writ", path)
	case !json.Valid(text):
		return nil, fmt.Errorf("read writ %s: %w: is this what writ sign has made? If so, take the file itself, "+
			"not a copy of its text", path, err)
	}
	return nil, fmt.Errorf("read writ %s: %w", path, err)
}

// ParseFile parses a signed file of any kind.
func ParseFile(raw []byte) (*File, error) {
	f := &File{Raw: raw}
	var errs [4]error
	if f.Order, errs[0] = signedop.Parse(raw); errs[0] == nil {
		return f, nil
	}
	if f.Resolution, errs[1] = signedop.ParseResolution(raw); errs[1] == nil {
		return f, nil
	}
	if f.Standing, errs[2] = signedop.ParseStandingOrder(raw); errs[2] == nil {
		return f, nil
	}
	if f.Unfreeze, errs[3] = signedop.ParseUnfreeze(raw); errs[3] == nil {
		return f, nil
	}
	// Return the error of the matching parser, which got past the payload type.
	for _, err := range errs {
		if bad, ok := errors.AsType[*signedop.MalformedError](err); ok && bad.Field != "payloadType" {
			return nil, err
		}
	}
	return nil, errs[0]
}

// signed is what all kinds have in common.
type signed interface {
	Nonce() op.Nonce
	Digest() op.Digest
	Signatures() []signedop.SignatureInfo
}

func (f *File) signed() signed {
	switch {
	case f.Order != nil:
		return f.Order
	case f.Resolution != nil:
		return f.Resolution
	case f.Standing != nil:
		return f.Standing
	}
	return f.Unfreeze
}

// A kind describes a kind of file.
type kind struct{ noun, article, verb, namespace, submitCommand string }

func (f *File) kind() kind {
	switch {
	case f.Order != nil:
		return kind{"writ", "a writ", "orders", signedop.SSHNamespace, "writ submit"}
	case f.Resolution != nil:
		return kind{"resolution", "a resolution", "claims", signedop.ResolutionSSHNamespace, "writ recovery resolve"}
	case f.Standing != nil:
		return kind{"standing order", "a standing order", "allows", signedop.StandingOrderSSHNamespace, "writ standing add"}
	}
	return kind{"end of a freeze", "the end of a freeze", "says", signedop.UnfreezeSSHNamespace, "writ unfreeze"}
}

// Nonce returns the nonce of the operation or document.
func (f *File) Nonce() op.Nonce { return f.signed().Nonce() }

// Digest returns the digest of the signed document.
func (f *File) Digest() op.Digest { return f.signed().Digest() }

// Signatures returns the unverified signatures.
func (f *File) Signatures() []signedop.SignatureInfo { return f.signed().Signatures() }

// SignedBy returns the fingerprints of the signatures' keys, never nil.
func (f *File) SignedBy() []string {
	keys := []string{}
	for _, s := range f.Signatures() {
		keys = append(keys, s.KeyID)
	}
	return keys
}

// Terms are the unverified members that all kinds have.
type Terms struct{ RequestedBy, Audience string }

// Terms returns the unverified members that all kinds have.
func (f *File) Terms() Terms {
	switch {
	case f.Order != nil:
		d := f.Order.UnverifiedDocument()
		return Terms{d.RequestedBy, d.Audience}
	case f.Resolution != nil:
		r := f.Resolution.UnverifiedResolution()
		return Terms{r.RequestedBy, r.Audience}
	case f.Standing != nil:
		s := f.Standing.Unverified()
		return Terms{s.RequestedBy, s.Audience}
	}
	u := f.Unfreeze.Unverified()
	return Terms{u.RequestedBy, u.Audience}
}

// Noun names the kind of file.
func (f *File) Noun() string { return f.kind().noun }

// Verb says what the document does.
func (f *File) Verb() string { return f.kind().verb }

// SubmitCommand returns the command that submits the file.
func (f *File) SubmitCommand() string { return f.kind().submitCommand }

// Namespace returns the namespace for ssh-keygen -Y sign.
func (f *File) Namespace() string { return f.kind().namespace }

// Describe prints the document in plain words.
func (f *File) Describe(w io.Writer, now time.Time) {
	switch {
	case f.Order != nil:
		WarnOfNoUndo(w, nil, f.Order.UnverifiedDocument())
		Describe(w, f.Order.UnverifiedDocument(), now)
	case f.Resolution != nil:
		DescribeResolution(w, f.Resolution.UnverifiedResolution(), now)
	case f.Standing != nil:
		DescribeStanding(w, f.Standing.Unverified(), now)
	default:
		DescribeUnfreeze(w, f.Unfreeze.Unverified(), now)
	}
}

// WriteFile creates a signed file, and optionally one with the bytes to sign. It creates both or
// none.
func WriteFile(out, pae string, raw []byte) error {
	if pae == "" {
		return files.WriteNew(out, raw, 0o600)
	}
	text, err := signedop.PAEOf(raw)
	if err != nil {
		return err
	}
	if err := files.WriteNew(pae, text, 0o600); err != nil {
		return err
	}
	if err := files.WriteNew(out, raw, 0o600); err != nil {
		return errors.Join(err, os.Remove(pae))
	}
	return nil
}
