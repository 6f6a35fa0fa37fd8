package attention

import (
	"fmt"
	"strings"

	"github.com/writ-pve/writ/domain/gate"
)

const reloadRemedy = "reload the service: sudo systemctl reload writ"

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
}

// OfPolicyFile lists a file that differs from the policy in force. The next start uses it even if it was never reloaded.
func OfPolicyFile(file PolicyFile, inForce *gate.Policy, leads bool) []Entry {
	if file.Rejected != nil {
		problem, _, _ := strings.Cut(strings.TrimSpace(file.Rejected.Error()), "\n")
		return []Entry{{
			Kind: Policy, Subject: "rejected", Edition: fmt.Sprint(inForce.Serial(), " ", problem),
			Text:   "The policy file is rejected, so the earlier policy stays in force: " + problem,
			Remedy: fmt.Sprintf("Correct it until writ policy check %s passes, and %s", file.Path, reloadRemedy),
		}}
	}
	// Both can be encoded: they have compiled.
	written, _ := file.Document.Digest()
	if enforced, _ := inForce.Document().Digest(); written == enforced {
		return nil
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
		Text: "The policy file has changes that are not in force", Remedy: "Review " + file.Path + ", and " + reloadRemedy,
	}}
}
