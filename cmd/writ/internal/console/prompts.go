package console

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"
)

// Prompts go to standard error, so that the output of a command can be piped. They need a terminal as
// standard input.

// CanAsk reports whether standard input is a terminal.
func (c *Console) CanAsk() bool {
	f, ok := c.In.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// Confirm asks a question. Only "y" and "yes" confirm.
func (c *Console) Confirm(ctx context.Context, question string) (bool, error) {
	if !c.CanAsk() {
		return false, Usagef("standard input is not a terminal, so %q can't be answered: check the output above and add --yes",
			strings.TrimSpace(question))
	}
	answer, err := c.Choose(ctx, question)
	return answer == "y", err
}

// Ask asks for a line. Without a terminal or an answer it returns the default.
func (c *Console) Ask(ctx context.Context, question, usual string) (string, error) {
	if !c.CanAsk() {
		return usual, nil
	}
	if usual != "" {
		question += " [" + usual + "]"
	}
	fmt.Fprintf(c.Err, "%s: ", question)
	line, err := untilInterrupted(ctx, func() (string, error) {
		return bufio.NewReader(io.LimitReader(c.In, 4096)).ReadString('\n')
	})
	if errors.Is(err, ErrInterrupted) {
		fmt.Fprintln(c.Err)
		return "", err
	}
	if line = strings.TrimSpace(line); line == "" {
		line = usual
	}
	return line, nil
}

// Agree asks for consent to sign, unless it was already given. Refusal ends the program with
// ExitFailed.
func (c *Console) Agree(ctx context.Context, already bool, question string) error {
	return c.ConfirmOrExit(ctx, already, question, "Not signed. Nothing was written.")
}

// ConfirmOrExit asks a question, unless the user has already agreed. After a no, it prints declined, and returns ExitFailed as an error.
func (c *Console) ConfirmOrExit(ctx context.Context, already bool, question, declined string) error {
	if already {
		return nil
	}
	ok, err := c.Confirm(ctx, question)
	if err == nil && !ok {
		fmt.Fprintln(c.Err, declined)
		return ExitWith(ExitFailed)
	}
	return err
}

// AskSecret reads a line without echo.
func (c *Console) AskSecret(ctx context.Context, prompt string) ([]byte, error) {
	f, ok := c.In.(*os.File)
	if !ok || !c.CanAsk() {
		return nil, Usagef("standard input is not a terminal, so the passphrase can't be typed: use --passphrase-file")
	}
	terminal := int(f.Fd())
	asFound, err := term.GetState(terminal)
	if err != nil {
		return nil, fmt.Errorf("read passphrase: %w", err)
	}

	// Turn off the echo before printing the prompt, or a fast paste would be visible.
	err = hideTyping(terminal)
	fmt.Fprint(c.Err, prompt)
	var secret []byte
	if err == nil {
		secret, err = untilInterrupted(ctx, func() ([]byte, error) { return term.ReadPassword(terminal) })
	}
	fmt.Fprintln(c.Err)

	// Restore the echo, even after an interrupt.
	err = errors.Join(err, term.Restore(terminal, asFound))
	if err != nil && !errors.Is(err, ErrInterrupted) {
		err = fmt.Errorf("read passphrase: %w", err)
	}
	return secret, err
}

// untilInterrupted waits for input or an interrupt. The read can't be canceled, so it is abandoned.
func untilInterrupted[T any](ctx context.Context, read func() (T, error)) (T, error) {
	type result struct {
		value T
		err   error
	}
	got := make(chan result, 1)
	go func() {
		value, err := read()
		got <- result{value, err}
	}()
	select {
	case r := <-got:
		return r.value, r.err
	case <-ctx.Done():
		var none T
		return none, ErrInterrupted
	}
}

// ErrInterrupted means that the user ended the program at a prompt.
var ErrInterrupted = errors.New("interrupted")
