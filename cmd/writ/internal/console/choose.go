package console

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
)

// Choose is like Confirm, but allows more answers. It returns "y", "n", or what was typed, in lower case.
func (c *Console) Choose(ctx context.Context, question string) (string, error) {
	fmt.Fprintf(c.Err, "%s [y/N] ", question)
	line, err := untilInterrupted(ctx, func() (string, error) {
		return bufio.NewReader(io.LimitReader(c.In, 1024)).ReadString('\n')
	})
	if err != nil && line == "" {
		fmt.Fprintln(c.Err)
	}
	if errors.Is(err, ErrInterrupted) {
		return "", err
	}
	switch answer := strings.ToLower(strings.TrimSpace(line)); answer {
	case "yes":
		return "y", nil
	case "no", "":
		return "n", nil
	default:
		return answer, nil
	}
}
