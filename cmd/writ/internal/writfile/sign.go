package writfile

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
)

// SignFlags are the flags of all commands that make a signed file.
type SignFlags struct {
	ValidityFlags

	RequestedBy, Reason string
	Out                 string
	Unsigned            bool

	pae string
	yes bool
	key KeyFlags
}

// Register adds the flags to a command. name is the default file name.
func (f *SignFlags) Register(cmd *cobra.Command, document, name string) {
	fl := cmd.Flags()
	fl.StringVar(&f.RequestedBy, "requested-by", "", "the person who asked for it (required)")
	fl.StringVarP(&f.Out, "out", "o", "", "file for the "+document+" (default: "+name+" in this folder)")
	fl.BoolVar(&f.Unsigned, "unsigned", false, "make it without a signature, for signing elsewhere")
	fl.StringVar(&f.pae, "pae", "", "also write the exact bytes to sign to this file, for ssh-keygen -Y sign")
	fl.BoolVarP(&f.yes, "yes", "y", false, "do not ask")
	f.ValidityFlags.Register(cmd)
	f.key.Register(cmd)
}

// Check tidies the reason, and validates the flags.
func (f *SignFlags) Check(cmd *cobra.Command) error {
	if err := console.OneOf(cmd, "valid-for", "expires-at"); err != nil {
		return err
	}

	f.Reason = signedop.TidyReason(f.Reason)
	switch {
	case f.Reason == "":
		return console.Usagef("--reason is required: people and auditors will read it")
	case f.RequestedBy == "":
		return console.Usagef("--requested-by is required: the person who asked for it, as named in the policy")
	}
	return f.key.CheckOr(f.Unsigned)
}

// CheckNew returns an error if a file to be written exists.
func (f *SignFlags) CheckNew() error { return files.CheckNew(f.Out, f.pae) }

// A SignedFile describes a new file. The complete nonce is only in the file.
type SignedFile struct {
	File       string    `json:"file"`
	NonceShort string    `json:"nonce_short"`
	SHA256     op.Digest `json:"document_sha256"`
	SignedBy   []string  `json:"signed_by"` // fingerprints
	PAE        string    `json:"pae_file,omitempty"`
	Warnings   []string  `json:"warnings,omitempty"` // by the configuration's policy, if there is one

	Of             *File `json:"-"`
	WouldBeRefused bool  `json:"-"` // by that policy; a warning says why
}

// Text prints the result, and what to do next.
func (s *SignedFile) Text(w io.Writer) {
	if s.WouldBeRefused && len(s.SignedBy) > 0 {
		fmt.Fprintf(w, "%s: signed with %s.\n", s.File, s.SignedBy[0])
		console.PrintWarnings(w, s.Warnings)
		fmt.Fprintln(w, "Next: sign a writ that the policy allows, such as with another --role. writ policy show lists who may do what")
		return
	}

	s.Of.SignedText(w, s.File, s.PAE)
	console.PrintWarnings(w, s.Warnings)
}

// Sign signs a new document if the person agrees, unless it is to be signed elsewhere, and writes it.
func (f *SignFlags) Sign(ctx context.Context, c *console.Console, raw []byte) (*SignedFile, error) {
	if !f.Unsigned {
		if err := c.Agree(ctx, f.yes, "Sign it?"); err != nil {
			return nil, err
		}
		signer, done, err := f.key.Open(ctx, c)
		if err != nil {
			return nil, err
		}
		defer done()
		if raw, err = signedop.Cosign(raw, signer); err != nil {
			return nil, err
		}
	}

	file, err := ParseFile(raw) // what a receiver will see
	if err != nil {
		return nil, err
	}
	if err := WriteFile(f.Out, f.pae, raw); err != nil {
		return nil, err
	}
	if !c.JSON && c.OutIsFile {
		fmt.Fprintf(c.Err, "Note: the file to pass on is %s. The redirected output is only a summary; --out names the file.\n", f.Out)
	}

	return &SignedFile{
		File:       f.Out,
		NonceShort: file.Nonce().Short(),
		SHA256:     file.Digest(),
		SignedBy:   file.SignedBy(),
		PAE:        f.pae,
		Of:         file,
	}, nil
}

// ValidityFlags set the period in which a document is valid.
type ValidityFlags struct {
	notBefore, expiresAt string
	validFor             time.Duration
}

// Register adds the flags to a command.
func (f *ValidityFlags) Register(cmd *cobra.Command) {
	fl := cmd.Flags()
	fl.DurationVar(&f.validFor, "valid-for", time.Hour, "how long it may be used, such as 12h or 2d, from now or --not-before on")
	fl.StringVar(&f.notBefore, "not-before", "", "when it becomes valid, such as 2026-11-23T09:00:00Z (default: now)")
	fl.StringVar(&f.expiresAt, "expires-at", "", "when it expires, in place of --valid-for")
}

// Times returns the beginning and end of the period.
func (f ValidityFlags) Times(now time.Time) (notBefore, expiresAt time.Time, err error) {
	notBefore = now.UTC().Truncate(time.Second)
	if f.notBefore != "" {
		if notBefore, err = ParseTime("--not-before", f.notBefore, now); err != nil {
			return notBefore, expiresAt, err
		}
	}
	if f.expiresAt != "" {
		expiresAt, err = ParseTime("--expires-at", f.expiresAt, now)
		return notBefore, expiresAt, err
	}
	if f.validFor < time.Second {
		return notBefore, expiresAt, console.Usagef("--valid-for: %s is less than a second", f.validFor)
	}
	return notBefore, notBefore.Add(f.validFor.Truncate(time.Second)), nil
}

// ParseTime parses the time of a flag. What people sign must not rest on a guess, so it must name its zone. Documents have whole
// seconds.
func ParseTime(flag, s string, now time.Time) (time.Time, error) {
	t, err := text.ParseTime(s, now.Local())
	if err != nil && !errors.Is(err, text.ErrNoTime) {
		return time.Time{}, console.Usagef("%s: %w", flag, err)
	}
	if !t.HasZone {
		return time.Time{}, console.Usagef("%s: %q is not a time with a zone, such as 2026-11-23T09:00:00Z", flag, s)
	}
	return t.At.Truncate(time.Second), nil
}

// StandingFileName returns the usual name of a standing order's file.
func StandingFileName(s signedop.StandingOrder) string {
	return strings.NewReplacer("!", "-", "@", "-", "/", "-").Replace(s.Client) + "-" + string(s.Nonce)[:8] + ".standing"
}

// NewNonce returns 128 random bits. rand.Read never fails.
func NewNonce() op.Nonce {
	var b [16]byte
	_, _ = rand.Read(b[:])
	return op.Nonce(hex.EncodeToString(b[:]))
}
