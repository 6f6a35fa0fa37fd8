package gate

import (
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

// WarnAboutRequester returns a warning if the policy does not know the requester of a
// document, and nil otherwise. It is no reason to refuse: people who may not sign may still
// request.
func (d PolicyDocument) WarnAboutRequester(name string) error {
	for person := range d.People {
		if strings.EqualFold(person, name) {
			return nil
		}
	}
	return op.FieldErrorf("requested_by",
		"%s is not among the policy's people. If one of them is meant, sign again with the name in the policy "+
			"(--requested-by): otherwise that person's own signature counts as another person's", quote(name))
}
