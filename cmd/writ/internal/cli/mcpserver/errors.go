package mcpserver

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/refusal"
)

// parseID parses the member request of a tool's input.
func parseID(id string) (op.Nonce, error) {
	n, err := op.ParseNonce(id)
	if err != nil {
		return "", fmt.Errorf("request: %q is not the whole id of a request; follow_request without an id lists yours",
			short(id, maxName))
	}
	return n, nil
}

// intentMember matches a member of an intent at the beginning of a message.
var intentMember = regexp.MustCompile(`^(?:class|target|params)(?:\.[a-z_]+)*: `)

// inToolTerms words a service's problem for an agent, which knows neither the HTTP API's members nor the command line's flags.
func inToolTerms(err error) error {
	var p *route.Problem
	if !errors.As(err, &p) {
		return err
	}
	own := route.Problem{Reason: p.Reason, Detail: p.Detail}
	if member := intentMember.FindString(p.Detail); member != "" {
		own.Detail = toolField(strings.TrimSuffix(member, ": ")) + ": " + p.Detail[len(member):]
	}
	if p.Remedy == refusal.RemedyShutDown {
		own.Detail += ". With shut_down: true, writ shuts the guest down first"
	}
	for _, e := range p.Errors {
		own.Errors = append(own.Errors, route.FieldError{Location: toolField(e.Location), Message: e.Message})
	}
	return errors.New(strings.Replace(err.Error(), p.Error(), own.Error(), 1))
}

// toolField returns the member of a tool's input for the location of an error. The client names query parameters as flags.
func toolField(location string) string {
	name := location
	if flag, ok := strings.CutPrefix(location, "--"); ok {
		name = strings.ReplaceAll(strings.Replace(flag, "pool-", "pool.", 1), "-", "_")
	}
	for _, prefix := range []string{"body.", "document.", "intent.", "target.", "guest.", "params."} {
		name = strings.TrimPrefix(name, prefix)
	}
	first, _, _ := strings.Cut(name, ".")
	switch {
	case name == "header.Idempotency-Key":
		return "key"
	case name == "intent" || name == "target":
		return "operation"
	case name == "guest":
		return "operation.type and operation.vmid"
	case slices.Contains([]string{"class", "type", "vmid", "node", "volume", "pool", "disk", "params"}, first):
		return "operation." + name
	case slices.ContainsFunc(new(op.Params).Fields(), func(p op.ParamField) bool { return p.Name == name }):
		return "operation.params." + name
	}
	return name
}
