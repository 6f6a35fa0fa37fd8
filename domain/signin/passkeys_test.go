package signin_test

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/signedop/passkeytest"
	"github.com/writ-pve/writ/domain/signin"
)

const (
	page     = "https://writ.example.org"
	audience = "lab/3f9c2ab41d6e4a70"
)

// A world has two instances with one ledger. Alice has a phone and a tablet.
type world struct {
	t             *testing.T
	store         eventstore.Store
	here, there   *signin.Passkeys
	phone, tablet *passkeytest.Passkey
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, store: storetest.NewMemory("3f9c2ab41d6e4a70")}
	w.here = signin.NewPasskeys(w.store, clocktest.Clock{}, "here", audience)
	w.there = signin.NewPasskeys(w.store, clocktest.Clock{}, "there", audience)
	w.phone, w.tablet = w.newPasskey(), w.newPasskey()
	w.enforce(listed(w.phone), listed(w.tablet))
	return w
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) newPasskey() *passkeytest.Passkey {
	p, err := passkeytest.New("writ.example.org", page)
	w.must(err)
	return p
}

func listed(p *passkeytest.Passkey) gate.Key { return gate.Key{Key: p.Line(), Format: "webauthn"} }

func in(d time.Duration) string { return time.Now().Add(d).UTC().Format(time.RFC3339) }

type policyLoaded gate.Loaded

func (policyLoaded) Type() string { return gate.TypeLoaded }

// enforce records a policy in which alice has these keys.
func (w *world) enforce(keys ...gate.Key) {
	stream := journal.Stream[int]{Name: gate.PolicyStream, Correlation: "lab", Fold: func(int, op.Record) (int, error) { return 0, nil }}
	_, err := journal.New(w.store, clocktest.Clock{}, stream).Update(w.t.Context(), func(int) (journal.Event, error) {
		doc := gate.PolicyDocument{People: map[string]gate.Person{"alice": {Keys: keys}}}
		return policyLoaded{At: clocktest.Clock{}.Now().UTC(), Policy: doc}, nil
	})
	w.must(err)
}

func (w *world) proofOf(challenge string, blob []byte, err error) signin.Proof {
	w.must(err)
	sig, err := sshsig.ParseSignature(blob)
	w.must(err)
	return signin.Proof{Challenge: challenge, Signature: ssh.Marshal(sig.Signature)}
}

func (w *world) prove(p *passkeytest.Passkey, challenge string) signin.Proof {
	blob, err := p.SignAs(signedop.SignInSSHNamespace, signedop.SignInMessage(challenge))
	return w.proofOf(challenge, blob, err)
}

func (w *world) signIn(p *passkeytest.Passkey) op.Digest {
	w.t.Helper()
	proof := w.prove(p, w.here.Challenge())
	key, err := w.here.Verify(w.t.Context(), proof)
	w.must(err)
	id, _, err := w.here.SignIn(w.t.Context(), key, proof.Challenge, cookie)
	w.must(err)
	return id
}

// wantSession checks a session at both instances.
func (w *world) wantSession(when string, id op.Digest, want error) {
	w.t.Helper()
	for _, at := range []*signin.Passkeys{w.here, w.there} {
		if _, _, err := at.Find(w.t.Context(), id, cookie); !errors.Is(err, want) {
			w.t.Errorf("%s: got %v, want %v", when, err, want)
		}
	}
}

func TestVerifyRejectsOtherSignatures(t *testing.T) {
	w := newWorld(t)
	challenge := w.here.Challenge()
	message := signedop.SignInMessage(challenge)
	proofs := map[string]signin.Proof{
		"an unknown passkey": w.prove(w.newPasskey(), challenge),
		"another challenge":  {Challenge: challenge, Signature: w.prove(w.phone, w.here.Challenge()).Signature},
		"no signature":       {Challenge: challenge},
	}
	for _, namespace := range []string{
		signedop.SSHNamespace, signedop.ResolutionSSHNamespace, signedop.StandingOrderSSHNamespace, signedop.UnfreezeSSHNamespace,
		signedop.NewPasskeySSHNamespace,
	} {
		blob, err := w.phone.SignAs(namespace, message)
		proofs[namespace] = w.proofOf(challenge, blob, err)
	}
	const both = passkeytest.UserPresent | passkeytest.UserVerified
	for name, c := range map[string]struct {
		flags        byte
		origin, more string
	}{
		"no PIN": {passkeytest.UserPresent, page, ""}, "no touch": {passkeytest.UserVerified, page, ""},
		"another page": {both, "https://other.writ.example.org", ""}, "a frame": {both, page, `,"crossOrigin":true`},
	} {
		data := fmt.Sprintf(`{"type":"webauthn.get","challenge":"%s","origin":"%s"%s}`,
			passkeytest.Challenge(signedop.SignInSSHNamespace, message), c.origin, c.more)
		blob, err := w.phone.Assert(signedop.SignInSSHNamespace,
			passkeytest.Assertion{Flags: c.flags, Origin: c.origin, ClientData: []byte(data)})
		proofs[name] = w.proofOf(challenge, blob, err)
	}
	for name, proof := range proofs {
		if _, err := w.here.Verify(t.Context(), proof); !errors.Is(err, signin.ErrPasskey) {
			t.Errorf("%s: got %v", name, err)
		}
	}
	if key, err := w.here.Verify(t.Context(), w.prove(w.phone, challenge)); err != nil || key.Fingerprint != w.phone.Key().Fingerprint {
		t.Errorf("the right signature: got %s, %v", key.Fingerprint, err)
	}
}

// Even a signature over the bytes of a document approves nothing, if it was made for a sign-in.
func TestSignInIsNoApproval(t *testing.T) {
	w := newWorld(t)
	now := time.Now().UTC().Truncate(time.Second)
	envelope, err := signedop.SealUnfreeze(signedop.Unfreeze{
		Version: 1, Nonce: op.Nonce(strings.Repeat("ab", 16)), Audience: audience, Freeze: 1, Role: "owner", RequestedBy: "alice",
		NotBefore: now, ExpiresAt: now.Add(time.Hour), Reason: "fixed",
	})
	w.must(err)
	pae, err := signedop.PAEOf(envelope)
	w.must(err)
	for namespace, counts := range map[string]bool{signedop.UnfreezeSSHNamespace: true, signedop.SignInSSHNamespace: false} {
		blob, err := w.phone.SignAs(namespace, pae)
		w.must(err)
		sig, err := sshsig.ParseSignature(blob)
		w.must(err)
		sig.Namespace = signedop.UnfreezeSSHNamespace // anyone can relabel a blob
		if _, err := signedop.Attach(envelope, w.phone.Key(), sig.Marshal()); (err == nil) != counts {
			t.Errorf("%s: got %v", namespace, err)
		}
	}
}

func TestVerifyRejectsStaleChallenges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		old := w.here.Challenge()
		time.Sleep(signin.ChallengeLifetime + time.Second)
		fresh := w.here.Challenge()
		for name, challenge := range map[string]string{
			"expired": old, "with a newer time": fresh[:16] + old[16:], "of another instance": w.there.Challenge(),
			"in capitals": strings.ToUpper(fresh), "longer": fresh + "00", "too short": "ab",
		} {
			if _, err := w.here.Verify(t.Context(), w.prove(w.phone, challenge)); !errors.Is(err, signin.ErrChallenge) {
				t.Errorf("%s: got %v", name, err)
			}
		}
	})
}

func TestChallengeWorksOnceAmongInstances(t *testing.T) {
	w := newWorld(t)
	proof := w.prove(w.phone, w.here.Challenge())
	key, err := w.here.Verify(t.Context(), proof)
	w.must(err)
	var signedIn atomic.Int32
	var all sync.WaitGroup
	for i := range 20 {
		all.Go(func() {
			_, _, err := []*signin.Passkeys{w.here, w.there}[i%2].SignIn(t.Context(), key, proof.Challenge, op.DigestOf([]byte{byte(i)}))
			if err == nil {
				signedIn.Add(1)
			} else if !errors.Is(err, signin.ErrUsed) {
				t.Error(err)
			}
		})
	}
	if all.Wait(); signedIn.Load() != 1 {
		t.Errorf("%d browsers signed in", signedIn.Load())
	}
}

func TestFloodOfChallengesChangesNothing(t *testing.T) {
	w := newWorld(t)
	first := w.prove(w.phone, w.here.Challenge())
	before, err := w.store.Newest(t.Context())
	w.must(err)
	for range 5000 {
		if _, err := w.here.Verify(t.Context(), signin.Proof{Challenge: w.here.Challenge()}); !errors.Is(err, signin.ErrPasskey) {
			t.Fatal(err)
		}
	}
	if after, err := w.store.Newest(t.Context()); err != nil || after != before {
		t.Errorf("the ledger has grown from %d to %d (%v)", before, after, err)
	}
	_, err = w.here.Verify(t.Context(), first)
	w.must(err)
}

func TestLosingAKeyEndsAllSessions(t *testing.T) {
	for name, lose := range map[string]func(*world){
		"removed": func(w *world) { w.enforce(listed(w.tablet)) },
		"revoked from before the sign-in": func(w *world) {
			w.enforce(gate.Key{Key: w.phone.Line(), Format: "webauthn", RevokedAt: in(-24 * time.Hour)}, listed(w.tablet))
		},
		"revoked from later on": func(w *world) {
			w.enforce(gate.Key{Key: w.phone.Line(), Format: "webauthn", RevokedAt: in(time.Hour)}, listed(w.tablet))
			w.wantSession("until then", w.signIn(w.phone), nil)
			time.Sleep(time.Hour)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				phone, tablet := w.signIn(w.phone), w.signIn(w.tablet)
				w.wantSession("before", phone, nil)
				lose(w)
				w.wantSession("the lost phone", phone, signin.ErrNotSignedIn)
				w.wantSession("the tablet", tablet, signin.ErrNotSignedIn)
				if _, err := w.there.Verify(t.Context(), w.prove(w.phone, w.there.Challenge())); !errors.Is(err, signin.ErrPasskey) {
					t.Errorf("the lost phone signs in: %v", err)
				}
				time.Sleep(time.Second)
				again := w.signIn(w.tablet)
				w.enforce(listed(w.tablet), listed(w.phone))
				w.wantSession("a later session", again, nil)
				w.wantSession("after the phone was found", phone, signin.ErrNotSignedIn)
			})
		})
	}
}

func TestOnlyValidKeysSignIn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.enforce(gate.Key{Key: w.phone.Line(), Format: "webauthn", NotBefore: in(time.Hour), NotAfter: in(2 * time.Hour)})
		for hour, want := range []error{signin.ErrPasskey, nil, signin.ErrPasskey} {
			if _, err := w.here.Verify(t.Context(), w.prove(w.phone, w.here.Challenge())); !errors.Is(err, want) {
				t.Errorf("after %d hours: got %v, want %v", hour, err, want)
			}
			time.Sleep(time.Hour)
		}
	})
}

func TestAddingAKeyAgainKeepsItsAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		time.Sleep(time.Hour)
		w.enforce(listed(w.tablet))
		w.enforce(listed(w.phone))
		keys, err := w.there.Keys(t.Context())
		w.must(err)
		if key, found := keys.Find(w.phone.Key().Fingerprint); !found || time.Since(key.Since).Round(time.Minute) != time.Hour {
			t.Errorf("got %t, since %s", found, key.Since)
		}
	})
}

func TestPasskeySessionsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		left, stays := w.signIn(w.phone), w.signIn(w.phone)
		w.must(w.there.SignOut(t.Context(), "alice", left))
		w.wantSession("signed out", left, signin.ErrNotSignedIn)
		w.wantSession("another browser", stays, nil)
		if _, _, err := w.here.Find(t.Context(), stays, link); !errors.Is(err, signin.ErrNotSignedIn) {
			t.Errorf("with another cookie: %v", err)
		}
		restored := signin.NewPasskeys(w.store, clocktest.Clock{}, "here", "lab/0123456789abcdef")
		if _, _, err := restored.Find(t.Context(), stays, cookie); !errors.Is(err, signin.ErrNotSignedIn) {
			t.Errorf("after an accepted rollback: %v", err)
		}
		time.Sleep(signin.Lifetime + time.Second)
		w.wantSession("after 30 days", stays, signin.ErrNotSignedIn)
		w.wantSession("signed in again", w.signIn(w.phone), nil)
	})
}
