package attention

import (
	"fmt"
	"strings"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/internal/text"
)

const reloadRemedy = "reload the service: sudo systemctl reload writ"

// maxWithdrawn keeps a notice short. People and keys come first.
const maxWithdrawn = 1000

// OfMissingPolicy is the entry of a leader that has no policy in force.
func OfMissingPolicy() Entry {
	return Entry{
		Kind: NotReady, Subject: "policy", Notify: IfLasting,
		Text: "The service isn't ready: no policy is in force", Remedy: "Check the policy file, and " + reloadRemedy,
	}
}

// A PolicyFile is an instance's policy file as it is now.
type PolicyFile struct {
	Path     string
	Document gate.PolicyDocument
	Rejected error // why it can't be put in force
	// Outdated says why the file would undo a change, as a gate.OutdatedError does. No start loads it then.
	Outdated string
	// Withdraws names what the policy in force has, and the file lacks: see gate.PolicyDocument.Withdraws.
	Withdraws []string
}

// OfPolicyFile lists a file that differs from the policy in force. The next start may use it even if it was never reloaded.
func OfPolicyFile(file PolicyFile, inForce *gate.Policy, leads bool) []Entry {
	var remains string
	if len(file.Withdraws) > 0 {
		remains = ". The file would withdraw these, which are still in force: " + text.Clip(strings.Join(file.Withdraws, "; "), maxWithdrawn)
	}

	if file.Rejected != nil {
		problem, _, _ := strings.Cut(strings.TrimSpace(file.Rejected.Error()), "\n")
		return []Entry{{
			Kind: Policy, Subject: "rejected", Edition: fmt.Sprint(inForce.Serial(), " ", problem),
			Text: "The policy file is rejected, so the earlier policy stays in force: " + problem + remains,
			Remedy: fmt.Sprintf("The service can't restart with an invalid file. Correct it until writ policy check %s passes, and %s",
				file.Path, reloadRemedy),
		}}
	}

	if file.Document.SameAs(inForce.Document()) {
		return nil
	}

	if file.Outdated != "" && leads {
		return []Entry{{
			Kind: Policy, Subject: "outdated", Edition: remains,
			Text: "This instance goes on under the ledger's policy, because its policy file " + file.Outdated + remains,
			Remedy: "Only reload the file if you want that change. Otherwise copy the current file to " + file.Path +
				", or write the policy in force there: sudo writ setup --load-draft no",
		}}
	}
	if file.Outdated != "" {
		return []Entry{{
			Kind: Policy, Subject: "standby", Notify: Elsewhere,
			Text:   "This standby's policy file " + file.Outdated + ". At a takeover, the ledger's policy stays in force" + remains,
			Remedy: "Copy the leader's policy file to " + file.Path,
		}}
	}

	if !leads {
		return []Entry{{
			Kind: Policy, Subject: "standby", Notify: Elsewhere,
			Text:   "This standby's policy file differs from the policy in force, and replaces it at a takeover",
			Remedy: "Copy the leader's policy file to " + file.Path,
		}}
	}

	return []Entry{{
		Kind: Policy, Subject: "changed", Notify: IfLasting,
		Text: "The policy file has changes that are not in force" + remains, Remedy: "Review " + file.Path + ", and " + reloadRemedy,
	}}
}
