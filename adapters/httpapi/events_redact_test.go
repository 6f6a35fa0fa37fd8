package httpapi_test

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/record"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/catalog"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/request/requesttest"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections/viewtest"
)

// signed returns an envelope that is valid for the given time from since on.
func signed(t *testing.T, n op.Nonce, valid time.Duration) []byte {
	t.Helper()
	seed := sha256.Sum256([]byte("alice"))
	signer, err := signedop.NewRawSigner(ed25519.NewKeyFromSeed(seed[:]))
	if err != nil {
		t.Fatal(err)
	}
	raw, err := signedop.Seal(signedop.Document{
		Version: 1, Nonce: n, Audience: "lab/" + string(ledgerID), Class: op.GuestDestroy,
		Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}},
		Expect: signedop.Expect{SMBIOSUUID: "5c6f0f0e-7a3b-4d1c-9e2f-0a1b2c3d4e5f", Volumes: []string{"local-lvm:vm-105-disk-0"}},
		Role:   "operator", RequestedBy: "alice", NotBefore: since, ExpiresAt: since.Add(valid), Reason: "retire web-3",
	}, signer)
	if err != nil {
		t.Fatal(err)
	}
	return raw
}

// claim begins the next attempt with an envelope.
func claim(s *viewtest.Story, envelope []byte) eventstore.Recorded {
	h := s.Header()
	h.Attempt++
	h.OpID = op.OpID(h.Nonce, h.Attempt, op.Claim{1})
	return s.Append(&op.Started{
		Header: h, Claim: op.Claim{1}, Intent: op.Intent{Class: h.Class, Target: h.Target}, Envelope: envelope,
		PayloadSHA256: op.DigestOf([]byte("payload")), Signers: []op.Signer{{Person: "alice", Key: "SHA256:x"}},
		Role: "operator", Facts: op.Facts{Found: true, Name: "web-3"},
	})
}

// seen returns the events that a subscriber gets from the ledger as it is now, and the raw
// response.
func (s *site) seen(t *testing.T) (events []record.LedgerEvent, body []byte) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	w := &untilCaughtUp{cancel: cancel, ResponseRecorder: newRecorder()}
	s.api.Handler().ServeHTTP(w, newRequest(t, "GET", "/v1/events").WithContext(ctx))
	if !strings.Contains(w.Body.String(), "event: caught-up") {
		t.Fatalf("the stream ended early: %s", w.Body)
	}
	for _, e := range parseEvents(w.Body.Bytes()) {
		if e.name == "" && e.data != "" {
			var v record.LedgerEvent
			if err := json.Unmarshal([]byte(e.data), &v); err != nil {
				t.Fatal(err)
			}
			events = append(events, v)
		}
	}
	return events, w.Body.Bytes()
}

// Readers could submit a writ again once its attempt has ended without an effect, so its envelope
// is withheld until it can't run any more.
func TestUsableEnvelopeIsWithheld(t *testing.T) {
	const valid = time.Hour
	during, after := since.Add(30*time.Minute), since.Add(valid+gate.MaxClockSkew)
	for name, c := range map[string]struct {
		then  func(s *viewtest.Story) // what has happened after the claim
		now   time.Time
		shown bool
	}{
		"started":      {func(*viewtest.Story) {}, during, false},
		"launching":    {func(s *viewtest.Story) { s.Launching() }, during, false},
		"task running": {func(s *viewtest.Story) { s.Launching(); s.Running("u") }, during, false},
		"failed without an effect": {
			func(s *viewtest.Story) { s.Launching(); s.Failed(op.KindRejected, op.EffectNone) }, during, false,
		},
		"applied": {func(s *viewtest.Story) { s.Launching(); s.Running("u"); s.Succeeded() }, during, true},
		"failed in part": {
			func(s *viewtest.Story) { s.Launching(); s.Failed(op.KindTaskFailed, op.EffectPartial) }, during, true,
		},
		"failed, effect unknown": {
			func(s *viewtest.Story) { s.Launching(); s.Failed(op.KindTaskFailed, op.EffectUnknown) }, during, true,
		},
		"failed and voided": {
			func(s *viewtest.Story) { s.Failed(op.KindInterrupted, op.EffectNone); s.Voided() }, during, true,
		},
		"in flight, expired":                {func(s *viewtest.Story) { s.Launching() }, after, true},
		"failed without an effect, expired": {func(s *viewtest.Story) { s.Failed(op.KindInterrupted, op.EffectNone) }, after, true},
		"failed, expired by this clock just now": {
			func(s *viewtest.Story) { s.Failed(op.KindInterrupted, op.EffectNone) }, since.Add(valid), false,
		},
		"failed, a moment before": {
			func(s *viewtest.Story) { s.Failed(op.KindInterrupted, op.EffectNone) }, after.Add(-time.Millisecond), false,
		},
		"its stream is corrupt": {
			func(s *viewtest.Story) { s.Launching(); s.Write(op.TypeSucceeded, []byte(`{}`)) }, during, false,
		},
		"its stream is corrupt, expired": {
			func(s *viewtest.Story) { s.Launching(); s.Write(op.TypeSucceeded, []byte(`{}`)) }, after, true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, func(cfg *httpapi.Config) { cfg.Now = clocktest.From(c.now) })
			story := viewtest.NewStory(t, s.store, nonce)
			envelope := signed(t, nonce, valid)
			rec := claim(story, envelope)
			c.then(story)
			events, body := s.seen(t)
			got := events[0]
			secret := base64.StdEncoding.EncodeToString(envelope)
			if has := bytes.Contains(body, []byte(secret)); has != c.shown {
				t.Errorf("the envelope is shown: %t, want %t", has, c.shown)
			}
			if c.shown {
				if got.Withheld != "" || !bytes.Equal(got.Data, rec.Data) {
					t.Errorf("withheld %q, data %s; want the very bytes on record", got.Withheld, got.Data)
				}
				return
			}
			// Only the envelope is missing, and the event says so.
			e, err := op.Decode(op.TypeStarted, got.Data)
			if err != nil || got.Withheld != "envelope" || bytes.Contains(got.Data, []byte(`"envelope"`)) {
				t.Fatalf("withheld %q, data %s (%v); want it without its envelope", got.Withheld, got.Data, err)
			}
			kept, ok := e.(*op.Started)
			if !ok || kept.SubmittedBy != "" || kept.Role != "operator" || len(kept.Signers) != 1 ||
				kept.PayloadSHA256 != op.DigestOf([]byte("payload")) {
				t.Errorf("claim %+v, want all that is not the envelope", kept)
			}
			// GET /v1/ops/{nonce} never shows the envelope.
			w := s.do(get("/v1/ops/" + string(nonce)))
			wantStatus(t, w, 200)
			if bytes.Contains(w.Body.Bytes(), []byte(secret)) {
				t.Errorf("the op is shown with its envelope: %s", w.Body)
			}
		})
	}
}

// The signature of a batch may still be valid for another op, so it is never shown.
func TestBatchSignaturesAreAlwaysWithheld(t *testing.T) {
	s := newSite(t, func(cfg *httpapi.Config) { cfg.Now = clocktest.From(since.AddDate(1, 0, 0)) })
	seed := sha256.Sum256([]byte("alice"))
	signer, err := signedop.NewRawSigner(ed25519.NewKeyFromSeed(seed[:]))
	if err != nil {
		t.Fatal(err)
	}
	asked := requesttest.NewStory(t, s.store, op.Nonce(strings.Repeat("ab", 16)))
	asked.Made("bot", "alice")
	unsigned, err := asked.History.Envelope()
	if err != nil {
		t.Fatal(err)
	}
	together, err := signedop.CosignBatch([][]byte{unsigned}, signer)
	if err != nil {
		t.Fatal(err)
	}
	u, err := signedop.Parse(together[0])
	if err != nil {
		t.Fatal(err)
	}
	_, after, _ := strings.Cut(string(together[0]), `"sig":"`)
	secret, _, _ := strings.Cut(after, `"`)
	sig, err := base64.StdEncoding.DecodeString(secret)
	if err != nil {
		t.Fatal(err)
	}
	asked.Append(&request.Approved{
		Header: asked.Header(), Person: "alice", Key: signer.Key().Fingerprint,
		Signature: sig, Batch: u.Signatures()[0].Batch, SubmittedBy: "desk", PolicySerial: 1,
	})
	story := viewtest.NewStory(t, s.store, nonce)
	claim(story, together[0])
	story.Launching()
	story.Running("u")
	story.Succeeded()
	events, body := s.seen(t)
	var withheld []string
	for _, e := range events {
		if e.Withheld != "" {
			withheld = append(withheld, e.Type+" "+e.Withheld)
		}
	}
	want := []string{"RequestApproved signature", "OpStarted envelope"}
	if !slices.Equal(withheld, want) || bytes.Contains(body, []byte(secret)) ||
		bytes.Contains(body, []byte(base64.StdEncoding.EncodeToString(together[0]))) {
		t.Errorf("withheld %q, want %q:\n%s", withheld, want, body)
	}
}

// A newer version may have recorded a signature that also approves other ops.
func TestUnreadableEnvelopeIsWithheld(t *testing.T) {
	s := newSite(t)
	batch := base64.StdEncoding.EncodeToString([]byte(`{"documents":["` + strings.Repeat("ab", 32) + `"],"version":2}`))
	envelope := bytes.Replace(signed(t, nonce, time.Hour), []byte(`{"keyid":`), []byte(`{"batch":"`+batch+`","keyid":`), 1)
	story := viewtest.NewStory(t, s.store, nonce)
	claim(story, envelope)
	story.Launching()
	story.Running("u")
	story.Succeeded()
	events, body := s.seen(t)
	if events[0].Withheld != "envelope" || bytes.Contains(body, []byte(base64.StdEncoding.EncodeToString(envelope))) {
		t.Errorf("got %s", body)
	}
}

// The envelope must not leak through another attempt, or through a misplaced or malformed event.
func TestEnvelopeDoesNotLeak(t *testing.T) {
	envelope := signed(t, nonce, time.Hour)
	secret := base64.StdEncoding.EncodeToString(envelope)
	for name, tell := range map[string]func(t *testing.T, s *site){
		"a second attempt": func(t *testing.T, s *site) {
			story := viewtest.NewStory(t, s.store, nonce)
			claim(story, envelope)
			story.Failed(op.KindInterrupted, op.EffectNone)
			claim(story, envelope)
		},
		"the stream of another op, which is spent": func(t *testing.T, s *site) {
			other := op.Nonce(strings.Repeat("ab", 16))
			rec := claim(viewtest.NewStory(t, storetest.NewMemory(ledgerID), nonce), envelope)
			story := viewtest.NewStory(t, s.store, other)
			story.Voided()
			write(t, s.store, eventstore.StreamID(other.Stream()), op.TypeStarted, rec.Data)
		},
		"a stream of another kind": func(t *testing.T, s *site) {
			rec := claim(viewtest.NewStory(t, storetest.NewMemory(ledgerID), nonce), envelope)
			write(t, s.store, "gate-i-1", op.TypeStarted, rec.Data)
		},
		"an event of another type": func(t *testing.T, s *site) {
			write(t, s.store, "gate-i-1", "OpEchoed", []byte(`{"envelope":"`+secret+`"}`))
		},
		"a member that is not known": func(t *testing.T, s *site) {
			write(t, s.store, "gate-i-1", op.TypeRefused,
				[]byte(`{"agent":"lab","instance":"a","at":"2026-11-23T09:00:00Z","reason":"expired","detail":"","envelope":"`+secret+`"}`))
		},
		"a name twice": func(t *testing.T, s *site) {
			rec := claim(viewtest.NewStory(t, storetest.NewMemory(ledgerID), nonce), envelope)
			data := append(bytes.TrimSuffix(bytes.Clone(rec.Data), []byte("}")), `,"envelope":""}`...)
			write(t, s.store, eventstore.StreamID(nonce.Stream()), op.TypeStarted, data)
		},
		"more than one line": func(t *testing.T, s *site) {
			rec := claim(viewtest.NewStory(t, storetest.NewMemory(ledgerID), nonce), envelope)
			write(t, s.store, eventstore.StreamID(nonce.Stream()), op.TypeStarted, append([]byte("\n"), rec.Data...))
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, func(cfg *httpapi.Config) { cfg.Now = clocktest.From(since) })
			tell(t, s)
			events, body := s.seen(t)
			if bytes.Contains(body, []byte(secret)) {
				t.Errorf("the envelope is shown:\n%s", body)
			}
			if !slices.ContainsFunc(events, func(e record.LedgerEvent) bool { return e.Withheld != "" }) {
				t.Errorf("events %+v, want one that says that something is withheld", events)
			}
		})
	}
}

// The feed must not read an op's stream again for each of its attempts.
func TestFeedReadsOpOnceForManyAttempts(t *testing.T) {
	s := newSite(t, func(cfg *httpapi.Config) { cfg.Now = clocktest.From(since) })
	story, envelope := viewtest.NewStory(t, s.store, nonce), signed(t, nonce, time.Hour)
	for range 50 {
		claim(story, envelope)
		story.Failed(op.KindInterrupted, op.EffectNone)
	}
	looks := 0
	s.store.OnRead = func(c storetest.ReadCall) (int, error) {
		if c.Stream != "" {
			looks++
		}
		return 0, nil
	}
	events, body := s.seen(t)
	if len(events) != 100 || looks != 1 || bytes.Contains(body, []byte(base64.StdEncoding.EncodeToString(envelope))) {
		t.Errorf("%d events after %d looks at the op, want 100 after one, and no envelope among them", len(events), looks)
	}
}

// If the record can't say whether an envelope may be shown, the stream ends. It neither shows the
// envelope nor skips the event.
func TestUnreadableRecordEndsStream(t *testing.T) {
	bubble(t, func(t *testing.T, s *site, l *pipes) {
		envelope := signed(t, nonce, 24*365*100*time.Hour)
		claim(viewtest.NewStory(t, s.store, nonce), envelope)
		s.store.OnRead = func(c storetest.ReadCall) (int, error) {
			if c.Stream != "" {
				return 0, errors.New("disk on fire")
			}
			return -1, nil
		}
		sub := s.listen(l, "")
		defer sub.conn.Close()
		sub.next()
		if e := sub.next(); e.name != "end" || e.id != "" {
			t.Errorf("got %+v, want the end of the stream and no new place", e)
		}
	})
}

func TestEveryEventTypeCanBeFilteredFor(t *testing.T) {
	s := newSite(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for _, typ := range catalog.Types() {
		if w := s.serve(newRequest(t, "GET", "/v1/events?types="+typ).WithContext(ctx)); w.Code != 200 {
			t.Errorf("%s: status %d, want 200", typ, w.Code)
		}
	}
}

// A server that rejects a notice may repeat the secret URL of the webhook.
func TestAnswerOfNoticeRecipientIsWithheld(t *testing.T) {
	s := newSite(t)
	write(t, s.store, "notices-team", notice.TypeGivenUp, []byte(`{"recipient":"team","id":"a","why":"Cannot POST /hooks/s3cret"}`))
	events, body := s.seen(t)
	e := events[0]
	if e.Withheld != "why" || !bytes.Contains(e.Data, []byte(`"recipient":"team"`)) || bytes.Contains(body, []byte("s3cret")) {
		t.Errorf("got %s, want the event without the member why", body)
	}
}

func TestDraftOfARequestIsShown(t *testing.T) {
	s := newSite(t)
	write(t, s.store, eventstore.StreamID(request.DraftPrefix+nonce), request.TypeDrafted, []byte(`{"by_tool":true,"nonce":"`+nonce+`"}`))
	if events, body := s.seen(t); events[0].Withheld != "" || !bytes.Contains(events[0].Data, []byte("by_tool")) {
		t.Errorf("got %s, want the event's data", body)
	}
}

func TestEveryEventThatNamesAnOpIsShownInItsOwnStream(t *testing.T) {
	for _, row := range catalog.Rows() {
		if _, namesOp := row.New().(op.Event); !namesOp {
			continue
		}

		s := newSite(t)
		write(t, s.store, eventstore.StreamID(row.Stream+string(nonce)), row.Type, []byte(`{"nonce":"`+nonce+`"}`))
		if events, body := s.seen(t); events[0].Withheld != "" {
			t.Errorf("%s: got %s, want the event's data", row.Type, body)
		}
	}
}

func TestMisplacedEventsAreWithheld(t *testing.T) {
	for _, typ := range []string{op.TypeVoided, op.TypeLateNo, request.TypeMade, client.TypeOrdered} {
		s := newSite(t)
		write(t, s.store, "a-stream", typ, []byte(`{"nonce":"`+nonce+`"}`))
		if events, body := s.seen(t); events[0].Withheld != "data" || bytes.Contains(body, []byte(nonce)) {
			t.Errorf("%s: got %s, want no data", typ, body)
		}
	}
}

func TestEventsOfAllKindsAreShownAsRecorded(t *testing.T) {
	s := newSite(t)
	want := map[string][]byte{}
	for typ, v := range map[string]any{
		op.TypeRefused: op.Refused{Agent: "lab", Instance: "i-1", At: since, Reason: "expired"},
		op.TypeRefusalsCounted: op.RefusalsCounted{
			Agent: "lab", Instance: "i-1", From: since, To: since, ByReason: map[string]int{"expired": 3},
		},
		op.TypeContested:         op.Contested{Agent: "lab", Instance: "i-1", At: since, NonceShort: "6f1c9a0e…"},
		op.TypeUPIDAdopted:       op.UPIDAdopted{UPID: "UPID:x", OpID: "0a"},
		op.TypeVolumesSeen:       op.VolumesSeen{Node: "pve1"},
		op.TypeSetAside:          op.SetAside{Name: "old-shop"},
		bin.TypeStayedOff:        bin.StayedOff{At: since},
		bin.TypeOrdered:          bin.Ordered{},
		bin.TypeKept:             bin.Kept{By: "alice"},
		outside.TypeDestroyed:    outside.Destroyed{User: "root@pam"},
		notice.TypeSent:          notice.Handled{Recipient: "team", ID: "a"},
		notice.TypeRead:          notice.Handled{Recipient: "team"},
		outside.TypeTasksRead:    outside.TasksRead{},
		op.TypeTookOver:          op.TookOver{Agent: "lab", Instance: "i-1", Epoch: 1, At: since},
		op.TypeAlive:             op.Alive{},
		op.TypeRollbackAccepted:  op.RollbackAccepted{},
		op.TypeNewerWritRequired: op.NewerWritRequired{},
		op.TypeStoreClosed:       op.StoreClosed{},
		gate.TypeLoaded:          gate.Loaded{Serial: 1, Agent: "lab", Instance: "i-1", At: since},
	} {
		data, err := op.Marshal(v)
		if err != nil {
			t.Fatal(err)
		}
		write(t, s.store, "a-stream", typ, data)
		want[typ] = data
	}
	events, _ := s.seen(t)
	if len(events) != len(want) {
		t.Errorf("%d events, want %d", len(events), len(want))
	}
	for _, e := range events {
		if e.Withheld != "" || !bytes.Equal(e.Data, want[e.Type]) {
			t.Errorf("%s: withheld %q, data %s; want it as recorded: %s", e.Type, e.Withheld, e.Data, want[e.Type])
		}
	}
}
