package policychange

import (
	"fmt"
	"strings"

	"github.com/spf13/pflag"

	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
)

// Options say how to begin a change, and how to show it.
type Options struct {
	// LoadDraft decides about edits in the file that aren't in force: Yes loads them too, and No moves them to another file.
	LoadDraft Answer
	// Diff also shows the changed lines of the file.
	Diff bool
	// Retires means that the change retires a key or a person. That can't wait, so LoadDraft defaults to No.
	Retires bool
	// Service is asked if the service's socket can't be opened; optional.
	Service *apiclient.Client
}

const loadDraftFlag = "load-draft"

// Register adds the flags that every command for the policy has.
func (o *Options) Register(fl *pflag.FlagSet) {
	fl.Var(&o.LoadDraft, loadDraftFlag, "if the policy file has edits that aren't in force: yes loads them too, no moves them aside")
	fl.BoolVar(&o.Diff, "diff", false, "also show the changed lines of the policy file")
}

// An Answer is the value of a flag for yes or no. It is empty if the flag is missing.
type Answer string

// The answers.
const (
	Yes Answer = "yes"
	No  Answer = "no"
)

// Set implements pflag.Value.
func (a *Answer) Set(typed string) error {
	switch strings.ToLower(typed) {
	case "y", "yes", "true":
		*a = Yes
	case "n", "no", "false":
		*a = No
	default:
		return fmt.Errorf("%q is neither yes nor no", typed)
	}
	return nil
}

func (a *Answer) String() string { return string(*a) }

// Type implements pflag.Value.
func (*Answer) Type() string { return "string" }
