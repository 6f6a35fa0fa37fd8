package status_test

import (
	"slices"
	"testing"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/request/requesttest"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections/status"
	"github.com/writ-pve/writ/projections/viewtest"
)

func TestHostCallIsListedAndFoundWithItsValues(t *testing.T) {
	s := newSite(t)
	asked := requesttest.NewStory(t, s.store, viewtest.Nonce(1))
	doc := asked.Document("alice")
	doc.Class, doc.Target, doc.Expect = op.HostCall, op.Target{Node: "pve1"}, signedop.Expect{}
	doc.Params = op.Params{Call: "PUT /cluster/backup/nightly", Form: "enabled=1", Old: "enabled=0", Caller: "alice@pve"}
	plan := op.Plan{Class: doc.Class, Target: doc.Target}
	digest, err := plan.Digest()
	if err != nil {
		t.Fatal(err)
	}
	doc.Expect.Plan = digest.String()
	payload, err := doc.Encode()
	if err != nil {
		t.Fatal(err)
	}
	asked.Append(&request.Made{
		Header: asked.Header(), AskedBy: "alice", RequestedBy: "alice", Document: payload, DocumentSHA256: op.DigestOf(payload),
		Plan: plan, PolicySerial: 1,
	})
	voided := s.story(1)
	h := voided.Header()
	h.Class, h.Target = "", op.Target{}
	voided.Append(&op.Voided{Header: h, Reason: "no", VoidedBy: "bob"})
	s.reach(asked.Withdrawn("bob"))
	found := s.all(status.Query{Search: "enabled"})
	if len(found) != 1 || !slices.Equal(found[0].Values, []string{`enabled: "0" becomes "1"`}) {
		t.Errorf("got %+v", found)
	}
}
