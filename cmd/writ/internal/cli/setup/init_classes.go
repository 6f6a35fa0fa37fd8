package setup

import (
	"fmt"
	"io"

	"github.com/writ-pve/writ/cmd/writ/internal/checkup"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/op"
)

// allowedClasses returns the classes that the roles in a policy file can sign for.
func allowedClasses(policyPath string) ([]op.Class, error) {
	policy, err := config.ReadPolicy(policyPath)
	if err != nil {
		return nil, err
	}

	var classes []op.Class
	for _, role := range policy.Document.Roles {
		for _, rule := range role.Allow {
			classes = append(classes, rule.Classes...)
		}
	}
	return classes, nil
}

// missingRules are examples for the two main classes that no new policy allows. They are indented as a role's rules are.
const missingRules = `      - {classes: [restore-overwrite], on: {vmids: [100-199]}}
      - {classes: [storage-wipe], on: {storages: [tank]}}
`

// classesText says what the new policy allows, and how to allow restores and wipes.
func (m initResult) classesText(w io.Writer) {
	allowed := "nothing yet"
	if len(m.classes) > 0 {
		allowed = checkup.ClassList(m.classes)
	}

	console.Paragraph(w, "The policy allows "+allowed+". It lacks restore-overwrite and storage-wipe. "+
		"To allow them, add these rules under a role's allow, with your own guests and storages, and run writ doctor:")
	fmt.Fprintf(w, "\n%s\n", missingRules)
}
