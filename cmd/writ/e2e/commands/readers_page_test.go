//go:build slow || long

package commands_test

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/slowtest"
)

// An account is what the page says about an order. The browser's tests check that each view shows it.
type account struct {
	Source string // the answer of the API that a view has read

	Is, By, Quote, Attempt         string
	Requester, Submitter, Settlers string
	At                             time.Time
}

const describeOrders = `
	import { readFileSync } from 'node:fs';
	import { accountOf } from './account.js';
	const answers = JSON.parse(readFileSync(0));
	console.log(JSON.stringify(answers.map(({ source, order }) => ({ source, ...accountOf(order) }))));`

// readOnPage lets the page's own code describe each answer from which a view shows an order.
func (a audience) readOnPage(all []placed) map[op.Nonce][]account {
	type answer struct {
		Source string          `json:"source"`
		Order  json.RawMessage `json:"order"`
	}
	var answers []answer
	var nonces []op.Nonce
	add := func(n op.Nonce, source string, order json.RawMessage) {
		answers, nonces = append(answers, answer{source, order}), append(nonces, n)
	}

	for _, p := range all {
		id := string(p.nonce)
		for _, row := range get[struct{ Ops []json.RawMessage }](a.World, "/v1/ops?id="+id).Ops {
			add(p.nonce, "row", row)
			add(p.nonce, "op", get[json.RawMessage](a.World, "/v1/ops/"+id))
		}
		for _, row := range get[struct{ Requests []json.RawMessage }](a.World, "/v1/requests?id="+id).Requests {
			add(p.nonce, "listed request", row)
			add(p.nonce, "request", get[json.RawMessage](a.World, "/v1/requests/"+id))
		}
	}

	var accounts []account
	a.runOnPage(describeOrders, answers, &accounts)

	byOrder := make(map[op.Nonce][]account)
	for i, got := range accounts {
		byOrder[nonces[i]] = append(byOrder[nonces[i]], got)
	}
	return byOrder
}

// runOnPage runs a script among the page's modules. It reads and writes JSON.
func (a audience) runOnPage(script string, in, out any) {
	dir := a.T.TempDir()
	sitetest.NoError(a.T, os.CopyFS(dir, os.DirFS("../../../../adapters/webpage/static")))
	sitetest.NoError(a.T, os.WriteFile(filepath.Join(dir, "package.json"), []byte(`{"type": "module"}`), 0o600))
	sitetest.NoError(a.T, os.WriteFile(filepath.Join(dir, "script.js"), []byte(script), 0o600))

	input, err := json.Marshal(in)
	sitetest.NoError(a.T, err)
	node := exec.CommandContext(a.T.Context(), slowtest.Program(a.T, "node"), filepath.Join(dir, "script.js"))
	node.Stdin, node.Stderr = bytes.NewReader(input), os.Stderr

	output, err := node.Output()
	sitetest.NoError(a.T, err)
	sitetest.NoError(a.T, json.Unmarshal(output, out))
}

func checkPage(a audience, p placed) (faults []string) {
	if len(a.accounts[p.nonce]) == 0 {
		return []string{"no view has it"}
	}

	want := account{Is: cmp.Or(p.onPage, p.word), Submitter: p.submitter, Settlers: p.settledBy, At: a.endOf(p)}
	if p.word == "declined" || p.word == "kept" {
		want.By, want.Quote = p.who, "“"+cmp.Or(p.quote, p.who+" needs it")+"”"
	}

	for _, got := range a.accounts[p.nonce] {
		// Lists call a named tool by that name, and an agent by its own and its owner's.
		isRequester := strings.Contains(got.Requester, cmp.Or(p.requester, p.who)) || (want.By == "" && got.Requester == p.who)
		hasAttempt := (got.Attempt != "") == (p.attempt != "") && strings.Contains(got.Attempt, p.attempt)

		want.Source, want.Requester, want.Attempt = got.Source, got.Requester, got.Attempt
		got.At = got.At.UTC()
		if got != want || !isRequester || !hasAttempt {
			faults = append(faults, fmt.Sprintf("got %+v, want %+v, with the attempt %q", got, want, p.attempt))
		}
	}
	return faults
}

// endOf takes the time of an order's end from its records, and not from its status.
func (a audience) endOf(p placed) time.Time {
	switch p.word {
	case "waiting":
		return time.Time{}
	case "expired":
		return get[struct {
			ExpiresAt time.Time `json:"expires_at"`
		}](a.World, "/v1/requests/"+string(p.nonce)).ExpiresAt.UTC()
	}

	for _, e := range slices.Backward(get[ops.Op](a.World, "/v1/ops/"+string(p.nonce)).Events) {
		if e.Type == op.TypeSucceeded || e.Type == op.TypeFailed || e.Type == op.TypeVoided {
			return e.At.UTC()
		}
	}
	return time.Time{}
}
