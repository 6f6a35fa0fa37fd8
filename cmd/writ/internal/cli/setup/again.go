package setup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// A signature can't be extended. So if the recycle bin gets longer than a request lasts, the guest needs a new request.

// askRequestAgain reports whether to replace the requests that the change strands.
func (g *guide) askRequestAgain(ctx context.Context, stranded []requests.OpRequest) (bool, error) {
	if len(stranded) == 0 {
		return false, nil
	}
	if g.asks && g.f.requestAgain == "" {
		g.Say("\nNew requests keep these guests from being stranded. One approval covers them all.")
	}
	return g.YesOrNo(ctx, g.asks, "request-again", g.f.requestAgain, "Request them again", g.asks)
}

// requestAgain replaces requests, once the new policy is in force. It returns the command that approves the new ones.
func (g *guide) requestAgain(ctx context.Context, stranded []requests.OpRequest) (next []string) {
	var made []string
	for i := range stranded {
		r := &stranded[i]
		name := apiclient.TargetText(r.Target, r.Name)
		n, err := requestLike(ctx, g.service, op.Nonce(r.Nonce))
		if err != nil {
			g.warn("%s was not requested again: %v", name, err)
			continue
		}
		g.Say("Requested %s again.", name)
		made = append(made, fmt.Sprintf("%.8s", n))
	}
	for batch := range slices.Chunk(made, signedop.MaxBatch) {
		next = append(next, "writ approve "+strings.Join(batch, " ")+"    # or approve them together on the page")
	}
	return next
}

// requestLike makes a request with the intent, role and marked reason of an open one, which it replaces.
func requestLike(ctx context.Context, service *apiclient.Client, old op.Nonce) (op.Nonce, error) {
	r, err := service.Request(ctx, old)
	if err != nil {
		return "", err
	}
	var doc signedop.Document
	if err := op.Unmarshal(r.Document, &doc); err != nil {
		return "", err
	}
	// With set_aside, a guest that people have kept meanwhile doesn't go back into the recycle bin.
	made, failure := apiclient.Change(ctx, "Check writ bin.", func(ctx context.Context) (*requests.OpRequest, error) {
		reason := apiclient.RepeatedReason(r.Reason)
		return service.API().Request(ctx, client.Request{Intent: doc.Intent(), Reason: reason, Role: r.Role, SetAside: doc.SetAside})
	})
	switch {
	case failure.Problem != nil:
		return "", failure.Problem
	case made == nil:
		return "", errors.New(failure.Error)
	}
	return op.Nonce(made.Nonce), nil
}

// requestCommand returns the command that requests guests again.
func requestCommand(stranded []requests.OpRequest) string {
	command := "writ request"
	for i := range stranded {
		command += " " + strconv.Itoa(stranded[i].Target.Guest.VMID)
	}
	return command + " --reason 'the policy has changed'"
}
