package setup

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/ownerrole"
	"github.com/writ-pve/writ/cmd/writ/internal/policychange"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/signedop"
)

// allGuests is the range of VMIDs in Proxmox VE.
const allGuests = ownerrole.AllGuests

// A firstPerson is the first one in a policy.
type firstPerson struct {
	name  string
	key   signedop.Key
	line  string        // the public key in its file
	vmids string        // of the guests that they may order operations on
	stay  time.Duration // of those guests in the recycle bin; 0 without one
}

// readFirstPerson reads a public key. The name defaults to the current user's.
func readFirstPerson(name, key, vmids string) (p firstPerson, err error) {
	p = firstPerson{name: cmp.Or(name, currentUserName()), vmids: vmids}
	if err := signedop.CheckName(p.name); err != nil {
		return p, console.Usagef("--person: %w", err)
	}
	if err := checkVMIDs(vmids); err != nil {
		return p, err
	}
	if p.line, p.key, err = writfile.ReadPublicKey(key); err != nil {
		return p, console.Usagef("--key: %w", err)
	}
	return p, nil
}

var vmidsForm = regexp.MustCompile(`^[1-9][0-9]{2,8}(-[1-9][0-9]{2,8})?$`)

func checkVMIDs(vmids string) error {
	first, last, isRange := strings.Cut(vmids, "-")
	ascends := cmp.Or(cmp.Compare(len(first), len(last)), strings.Compare(first, last)) < 0
	if !vmidsForm.MatchString(vmids) || (isRange && !ascends) {
		return console.Usagef("--vmids: %q is neither a number nor a range, such as 100-199", vmids)
	}
	return nil
}

func currentUserName() string {
	return cmp.Or(os.Getenv("SUDO_USER"), console.LoginName())
}

// firstRoles let one person order alone, settle unknown outcomes, and end a freeze.
const firstRoles = `roles:
  operator:
    holders: [@person@]
    quorum: 1
    requester_counts: true
    # A request for a guest in the bin stays valid this long after its day, at most a week.
    max_lifetime: 7d
    allow:
      - classes: [guest-destroy, guest-stop, guest-shutdown, snapshot-rollback, snapshot-delete]
        on: {vmids: ["@vmids@"]}
        # Keep guests in a recycle bin before they are destroyed. Run writ doctor after this change.
#        undo: 14d
  resolver:
    holders: [@person@]
    quorum: 1
    requester_counts: true
    max_lifetime: 1h
    resolve: true
    unfreeze: true
`

var (
	noPeople = regexp.MustCompile(`(?m)^people: \{\} *(#.*)?(\n|\z)`)
	undoHint = regexp.MustCompile(`.*\n# +undo: .*\n`)
	noRoles  = regexp.MustCompile(`(?m)^roles: \{\} *(#.*)?(\n|\z)`)
)

// emptyKeyWithExample matches people and roles in the template, with the commented examples below them.
var emptyKeyWithExample = regexp.MustCompile(`(?m)^\w+: \{\}.*\n((?:#  .*\n)+)`)

// withoutExamples removes the template's examples of people and roles, unless they were edited. Beside real ones, uncommenting them
// would define keys twice.
func withoutExamples(policy string) string {
	for _, m := range emptyKeyWithExample.FindAllStringSubmatch(initPolicy, -1) {
		policy = strings.Replace(policy, m[1], "", 1)
	}
	return policy
}

// enrol adds the person to the policy file, with roles that only need their signature.
func (p firstPerson) enrol(policyPath string) error {
	change, err := policychange.Against(policyPath, nil, policychange.Options{})
	if err != nil {
		return err
	}
	return p.enrolIn(change)
}

func (p firstPerson) enrolIn(change *policychange.Change) error {
	roles := strings.NewReplacer("@person@", p.name, "@vmids@", p.vmids).Replace(firstRoles)
	if p.stay > 0 {
		roles = undoHint.ReplaceAllString(roles, "")
	}
	change.Text = withoutExamples(change.Text)
	change.Text = noPeople.ReplaceAllLiteralString(change.Text, config.Enrolment(p.name, p.line, signedop.SSH))
	change.Text = noRoles.ReplaceAllLiteralString(change.Text, roles)
	if doc := change.Document(); change.Err == nil && (len(doc.People) == 0 || len(doc.Roles) == 0) {
		return fmt.Errorf("%s: people and roles are written in a way that can't be filled in: "+
			"enrol yourself as its comments say", change.Path)
	}
	if p.stay > 0 {
		policyDraft{Change: change}.setRecycleBin(p.stay)
	}
	return change.Write()
}

// ordersAlone describes the person's rights.
func (p firstPerson) ordersAlone() string {
	return p.name + " needs no second person: in the role operator, one signature is enough."
}
