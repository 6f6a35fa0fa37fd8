package console

import (
	"context"
	"fmt"
	"strings"
)

// Tries is how often a question is repeated after an invalid answer.
const Tries = 3

// Answer returns the value of a flag or asks for it, and checks it.
func (c *Console) Answer(ctx context.Context, flag, given, question, usual string, check func(string) (string, error)) (string, error) {
	if given == "" && !c.CanAsk() {
		return "", Usagef("--%s is required without a terminal", flag)
	}
	for try := 1; ; try++ {
		typed := given
		if given == "" {
			var err error
			if typed, err = c.Ask(ctx, question, usual); err != nil {
				return "", err
			}
		}
		value, err := check(typed)
		if err == nil {
			return value, nil
		}
		if given != "" || try == Tries || ctx.Err() != nil {
			return "", Usagef("--%s: %w", flag, err)
		}
		c.Say("%v", err)
	}
}

// Say prints progress to standard error.
func (c *Console) Say(format string, args ...any) {
	fmt.Fprintf(SafeWriter{W: c.Err}, format+"\n", args...)
}

// YesOrNoWord returns an answer as a flag has it.
func YesOrNoWord(yes bool) string { return map[bool]string{true: "yes", false: "no"}[yes] }

// YesOrNo returns the value of a flag. Without the flag it asks, or returns the default.
func (c *Console) YesOrNo(ctx context.Context, asks bool, flag, given, question string, usual bool) (bool, error) {
	if given == "" && !asks {
		return usual, nil
	}
	word, err := c.Answer(ctx, flag, given, question, YesOrNoWord(usual), func(typed string) (string, error) {
		switch strings.ToLower(typed) {
		case "y", "yes", "true":
			return "yes", nil
		case "n", "no", "false":
			return "no", nil
		}
		return "", fmt.Errorf("%q is neither yes nor no", typed)
	})
	return word == "yes", err
}
