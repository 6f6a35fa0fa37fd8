// Package console is the commands' interface to users and scripts: text or JSON, prompts, exit
// codes, and strict flags.
package console

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/user"
	"strings"
	"time"

	"golang.org/x/term"

	"github.com/writ-pve/writ/internal/text"
)

// A Console has what every command needs: streams, clock and output format.
type Console struct {
	In       io.Reader
	Out, Err io.Writer
	Now      func() time.Time
	JSON     bool // --json: Out only gets JSON, one object per line
	// Moment describes an answer about the past. Show adds it to the JSON object, unless it is nil.
	Moment any
	// ShowsSecret is set before a command prints a new secret that it can't show again. If that output is lost, the command fails.
	ShowsSecret bool
	// OutIsFile means that the output is redirected to a regular file. Out may be a wrapper, which doesn't show that.
	OutIsFile bool
}

// A UsageError is a mistake on the command line.
type UsageError struct{ err error }

func (e *UsageError) Error() string { return e.err.Error() }
func (e *UsageError) Unwrap() error { return e.err }

// Usagef returns a UsageError, which should say how to correct the mistake.
func Usagef(format string, args ...any) error { return &UsageError{fmt.Errorf(format, args...)} }

// An ExitError ends the program with an exit code, after the command has printed everything itself.
type ExitError struct{ Code int }

// ExitWith returns an ExitError.
func ExitWith(code int) error { return &ExitError{code} }

func (e *ExitError) Error() string { return fmt.Sprintf("exit code %d", e.Code) }

// End prints a command's error, unless it is an ExitError, and returns the exit code.
func (c *Console) End(err error) int {
	if shown, ok := errors.AsType[*ExitError](err); ok {
		return shown.Code
	}
	c.PrintError(err)
	if errors.As(err, new(*UsageError)) {
		return ExitUsage
	}
	return ExitFailed
}

// PrintError prints an error to standard error.
func (c *Console) PrintError(err error) {
	if advice := permissionAdvice(err); advice != "" {
		err = fmt.Errorf("%w\n%s", err, advice)
	}
	message := withoutLongInput(err.Error())
	if c.JSON {
		_ = json.NewEncoder(c.Err).Encode(map[string]string{"error": message})
		return
	}
	fmt.Fprintf(SafeWriter{W: c.Err}, "writ: %s\n", Plain(message)) // it may quote the service or the host
}

// withoutLongInput shortens the words and lines of a message that only a user's input can have made so long. Their ends stay, because
// they name the field and the remedy.
func withoutLongInput(message string) string {
	const maxWord, shownOfWord, maxLine = 1000, 80, 2000 // a public key fits into a word
	lines := strings.Split(message, "\n")
	for i, line := range lines {
		words := strings.Split(line, " ")
		for n, word := range words {
			if len(word) > maxWord {
				words[n] = text.Shorten(word, shownOfWord)
			}
		}
		lines[i] = text.Shorten(strings.Join(words, " "), maxLine)
	}
	return strings.Join(lines, "\n")
}

// advised marks an error for [Advised].
type advised struct{ error }

func (e advised) Unwrap() error { return e.error }

// Advised marks an error that already says what to do about a missing permission. PrintError adds no advice to it.
func Advised(err error) error { return advised{err} }

// permissionAdvice returns what to do about files of another user, such as a packaged service.
func permissionAdvice(err error) string {
	if _, has := errors.AsType[advised](err); has || !FileForbidden(err) {
		return ""
	}
	return "this user has no permission: run the command with sudo, or as the owner"
}

// FileForbidden reports whether the user lacks permission for a file. Forbidden ports cause the
// same error of the system.
func FileForbidden(err error) bool {
	var connecting *net.OpError
	return errors.Is(err, fs.ErrPermission) && !errors.As(err, &connecting)
}

// Show prints v as one line of JSON, or calls text to print it for people.
func (c *Console) Show(v any, text func(w io.Writer)) error {
	if c.JSON && c.Moment != nil {
		var members map[string]json.RawMessage
		data, err := json.Marshal(v)
		if err := errors.Join(err, json.Unmarshal(data, &members)); err != nil {
			return err
		}
		if members["moment"], err = json.Marshal(c.Moment); err != nil {
			return err
		}
		v = members
	}
	if c.JSON {
		enc := json.NewEncoder(c.Out)
		enc.SetEscapeHTML(false)
		return enc.Encode(v)
	}
	text(c.Out)
	return nil
}

// ShowCheck prints the result of a check with Show. Unless the check has passed, it returns ExitFailed as an error.
func (c *Console) ShowCheck(v any, passed bool, text func(w io.Writer)) error {
	if err := c.Show(v, text); err != nil || passed {
		return err
	}
	return ExitWith(ExitFailed)
}

// IsTerminal reports whether w is a terminal.
func IsTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// IsFile reports whether w is redirected to a regular file.
func IsFile(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode().IsRegular()
}

// IsColoured reports whether w is a terminal that shows colours and moves its cursor.
func IsColoured(w io.Writer) bool {
	return IsTerminal(w) && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
}

// Exit codes. Scripts rely on them; the help of each command lists its own.
const (
	ExitOK            = 0
	ExitFailed        = 1  // the command failed
	ExitUsage         = 2  // the command line is wrong
	ExitInFlight      = 3  // on record, and still running
	ExitIndeterminate = 4  // may have taken effect: people must look
	ExitRefused       = 5  // refused by the gate, or malformed
	ExitPrecondition  = 6  // the target differs from what the writ expects
	ExitHostFailed    = 7  // the host refused, or its task failed
	ExitTryAgain      = 8  // undecided: the same request can be repeated
	ExitLeftBehind    = 9  // submit: it has taken effect, and left volumes behind
	ExitConflict      = 9  // recovery resolve: the resolution doesn't match the op's state
	ExitUnsound       = 10 // audit: the record doesn't hold
)

// UserName returns the name of the user who runs the program.
func UserName() string {
	u, err := user.Current()
	if err != nil {
		return fmt.Sprintf("uid %d", os.Getuid())
	}
	return u.Username
}

// LoginName returns the user's name in the form that policies use, or "".
func LoginName() string {
	u, err := user.Current()
	if err != nil {
		return ""
	}
	return strings.ToLower(u.Username)
}
