package executor_test

import (
	"context"
	"encoding/json"
	"errors"
	"net/http/httptest"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/executor"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

func TestDelegateCanRunEveryClassWithItsOwnClient(t *testing.T) {
	for _, c := range op.Classes() {
		if c.About().UsesCallersCredential || c.About().Reconciled {
			continue
		}
		t.Run(string(c), func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true)
			o, calls := r.Order(r.OneOf(c)), 0
			o.A.Delegate = func(ctx context.Context, h host.Handover) (string, error) {
				if h.Secret == "" {
					return h.Send(ctx)
				}

				calls++
				req, answer := httptest.NewRequestWithContext(ctx, h.Announced.Request.Method, h.URL, nil), httptest.NewRecorder()
				req.RequestURI = req.URL.RequestURI()
				req.Header.Set("Authorization", "PVEAPIToken="+h.Announced.Credential+"="+h.Secret)
				r.Sim.Handler().ServeHTTP(answer, req)
				var reply struct{ Data string }
				err := json.Unmarshal(answer.Body.Bytes(), &reply)
				return reply.Data, err
			}
			o.Play().Want(t, "none", op.EffectDone)
			if calls > 1 || (calls == 0 && executor.DriverOf(c).Complete == nil) {
				t.Errorf("the delegate sent %d calls", calls)
			}
		})
	}
}

func TestDelegateGetsNoSecretForWipe(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	r.WithDisk()
	o := r.Order(proxmoxtest.WipeDisk())
	o.A.Delegate = func(ctx context.Context, h host.Handover) (string, error) {
		if h.Secret != "" {
			return "", errors.New("the delegate got a secret")
		}
		return h.Send(ctx)
	}
	o.Play().Want(t, "none", op.EffectDone)
}

func TestEveryClassGoesThroughDelegate(t *testing.T) {
	for _, c := range op.Classes() {
		if c.About().UsesCallersCredential || c.About().Reconciled {
			continue
		}
		t.Run(string(c), func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true)
			o, calls := r.Order(r.OneOf(c)), 0
			o.A.Delegate = func(ctx context.Context, h host.Handover) (string, error) {
				calls++
				return h.Send(ctx)
			}
			o.Play().Want(t, "none", op.EffectDone)
			if calls != 1 {
				t.Errorf("the delegate got %d calls", calls)
			}
		})
	}
}

func TestDelegateThatContradictsSendProvesNothing(t *testing.T) {
	for name, c := range map[string]struct {
		class   op.Class
		stopped error
		upid    string
	}{
		"another task":                         {op.GuestDestroy, nil, "UPID:pve1:00003D1E:00057E71:6B341C4C:qmdestroy:107:agent@pve!own:"},
		"ignored error of a call without task": {op.GuestSetAside, errors.New("stopped"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true)
			o := r.Order(r.OneOf(c.class))
			o.A.BeforeSend = func(context.Context) error { return c.stopped }
			o.A.Delegate = func(ctx context.Context, h host.Handover) (string, error) {
				_, _ = h.Send(ctx)
				return c.upid, nil
			}
			if upid, err := o.Launch(t.Context()); err == nil || host.IsDefinite(err) {
				t.Errorf("got %q and %v, want an ambiguous error", upid, err)
			}
		})
	}
}
