//go:build slow || long

package installations

import (
	"bytes"
	"crypto/ed25519"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/google/jsonschema-go/jsonschema"
	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/domain/clocktest"
)

// validate checks a value against a schema of the service's OpenAPI document.
func (w *world) validate(name string, value any) error {
	var api struct {
		Components struct{ Schemas map[string]*jsonschema.Schema }
	}
	c := w.client(w.at)
	reply, err := c.HTTP.Get(c.Base + "/openapi.json")
	w.must(err)
	defer reply.Body.Close()
	served, err := io.ReadAll(reply.Body)
	w.must(err)
	w.must(json.Unmarshal([]byte(strings.ReplaceAll(string(served), "#/components/schemas/", "#/$defs/")), &api))
	schema, err := (&jsonschema.Schema{Ref: "#/$defs/" + name, Defs: api.Components.Schemas}).Resolve(nil)
	w.must(err)
	return schema.Validate(value)
}

// The program uses nothing of writ but its HTTP API.
func TestProgramSignsItsOwnDocument(t *testing.T) {
	type object = map[string]any
	inOwnProcess(t, 1, func(w *world) {
		key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
		public, err := ssh.NewPublicKey(key.Public())
		w.must(err)
		w.mustRun("people add-key alice --raw --yes", string(ssh.MarshalAuthorizedKey(public)))
		w.mustRun("token create robot --scope submit --out robot.token")
		w.Sim.AddSnapshot(firstVMID, "old", "")
		clocktest.Pass(time.Minute)

		var session, plan, order object
		w.get(w.at, "/v1/session", &session)
		w.get(w.at, fmt.Sprint("/v1/plan?class=snapshot-delete&snapshot=old&type=qemu&vmid=", firstVMID), &plan)
		now := time.Now().UTC()
		document := object{
			"version": 1, "nonce": strings.Repeat("5e", 16), "audience": session["audience"], "class": plan["class"], "target": plan["target"],
			"params": object{"snapshot": "old"}, "expect": plan["expect"], "role": operator, "requested_by": alice, "reason": "it is old",
			"not_before": now.Format(time.RFC3339), "expires_at": now.Add(time.Hour).Format(time.RFC3339),
		}
		w.must(w.validate("Document", document))
		payload, err := json.Marshal(document)
		w.must(err)
		const kind = "application/vnd.writ.op.v1+json"
		signature := ed25519.Sign(key, fmt.Appendf(nil, "DSSEv1 %d %s %d %s", len(kind), kind, len(payload), payload))
		envelope, err := json.Marshal(object{
			"payload": payload, "payloadType": kind, "signatures": []object{{"keyid": ssh.FingerprintSHA256(public), "sig": signature}},
		})
		w.must(err)

		c := w.client(w.at)
		submit, err := http.NewRequestWithContext(w.T.Context(), http.MethodPost, c.Base+"/v1/ops", bytes.NewReader(envelope))
		w.must(err)
		submit.Header.Set("Content-Type", "application/vnd.writ+json")
		submit.Header.Set("Authorization", "Bearer "+strings.TrimSpace(w.read("robot.token")))
		reply, err := c.HTTP.Do(submit)
		w.must(err)
		defer reply.Body.Close()
		if body, _ := io.ReadAll(reply.Body); reply.StatusCode != http.StatusAccepted {
			w.T.Fatalf("got %s: %s", reply.Status, body)
		}
		if w.get(w.at, reply.Header.Get("Location")+"?wait=20s", &order); order["outcome"] != "succeeded" {
			w.T.Fatalf("the status at %q is %v", reply.Header.Get("Location"), order)
		}

		order["from_a_later_version"], document["from_a_later_version"] = 1, 1
		if answer, signed := w.validate("Order", order), w.validate("Document", document); answer != nil || signed == nil {
			w.T.Errorf("want an unknown member accepted in an answer (%v), and rejected in a document (%v)", answer, signed)
		}
	})
}
