package httpapi_test

import (
	"context"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// A mixedDesk answers by a nonce's first digit.
type mixedDesk struct{ *fakeDesk }

func (mixedDesk) Status(ctx context.Context, caller request.Caller, n op.Nonce) (request.Status, error) {
	isOwn := n[0] == 'a' && caller.Name == "controller"
	if !isOwn && !caller.ReadsAll {
		return request.Status{}, request.ErrNotFound
	}

	switch n[0] {
	case 'a':
		return request.Status{Nonce: n, Phase: request.PhaseWaiting}, nil
	case 'b':
		return request.Status{Nonce: n, Phase: request.PhaseEnded, MayHaveRun: true}, nil
	case 'c':
		return request.Status{}, &request.UnavailableError{Why: "the order can't be read"}
	case 'd': // the ledger hangs
		<-ctx.Done()
		return request.Status{}, ctx.Err()
	}
	return request.Status{}, request.ErrNotFound
}

func (mixedDesk) WithPrefix(_ context.Context, prefix string) ([]op.Nonce, error) {
	return []op.Nonce{op.Nonce(prefix + strings.Repeat("a", 24))}, nil
}

func newMixedSite(t *testing.T, opts ...func(*httpapi.Config)) *site {
	t.Helper()
	return newSite(t, append(opts, func(c *httpapi.Config) { c.Requests = mixedDesk{c.Requests.(*fakeDesk)} })...)
}

func nonceOfDigit(digit string) string { return strings.Repeat(digit, 32) }

func TestManyOrdersGetTheSingleRoutesAnswers(t *testing.T) {
	t.Parallel()
	s := newMixedSite(t)
	ids := []string{nonceOfDigit("b"), "wrong", nonceOfDigit("e"), "aaaaaaaa", nonceOfDigit("c"), nonceOfDigit("a"), nonceOfDigit("b")}

	got := decode[requests.OrderList](t, s.do(get("/v1/orders?id="+strings.Join(ids, ",")))).Orders
	if len(got) != len(ids) {
		t.Fatalf("got %d answers, want %d", len(got), len(ids))
	}
	for i, id := range ids {
		want, single := requests.OrderAnswer{ID: id}, s.do(get("/v1/orders/"+id))
		if strings.ContainsAny(id[:1], "ab") {
			want.Order = new(decode[requests.Order](t, single))
		} else {
			want.Problem = new(decode[route.Problem](t, single))
		}
		if !reflect.DeepEqual(got[i], want) {
			t.Errorf("%s: got %+v, want %+v", id, got[i], want)
		}
	}
}

func TestManyOrdersHideOtherCallersOrders(t *testing.T) {
	t.Parallel()
	s := newMixedSite(t, withToken(route.ScopeRequest))
	ownAndOther := get("/v1/orders?id=" + nonceOfDigit("a") + "," + nonceOfDigit("b"))
	ownAndOther.header = map[string]string{"Authorization": "Bearer " + token}

	got := decode[requests.OrderList](t, s.do(ownAndOther)).Orders
	if len(got) != 2 || got[0].Order == nil || got[1].Problem == nil || got[1].Problem.Status != http.StatusNotFound {
		t.Errorf("got %+v, want a status and 404", got)
	}
}

func TestManyOrdersAnswerEmptyAndOverlongIDs(t *testing.T) {
	t.Parallel()
	list := ",aaaaaaaa,," + strings.Repeat("a", 129) + ",%ff,"
	got := decode[requests.OrderList](t, newMixedSite(t).do(get("/v1/orders?id="+list))).Orders
	if len(got) != 6 {
		t.Fatalf("got %+v, want six answers", got)
	}
	for i, answer := range got {
		if isRejected := answer.Problem != nil && answer.Problem.Status == http.StatusUnprocessableEntity; isRejected != (i != 1) {
			t.Errorf("answer %d: got %+v", i, answer)
		}
	}
}

func TestManyOrdersNameTheirLimit(t *testing.T) {
	t.Parallel()
	s, hundred := newMixedSite(t), "/v1/orders?id=aaaaaaaa"+strings.Repeat(",aaaaaaaa", 99)
	if got := decode[requests.OrderList](t, s.do(get(hundred))).Orders; len(got) != 100 {
		t.Errorf("got %d answers, want 100", len(got))
	}

	p := problemOf(t, s.do(get(hundred+","+nonceOfDigit("d"))))
	if p.Status != http.StatusUnprocessableEntity || !strings.Contains(p.Error(), "at most 100") {
		t.Errorf("got %v, want 422 with the limit", p.Error())
	}
}

func TestManyOrdersOutlastAHangingRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, began := newMixedSite(t), time.Now()
		got := decode[requests.OrderList](t, s.do(get("/v1/orders?id="+nonceOfDigit("d")+",aaaaaaaa"))).Orders
		if len(got) != 2 || got[0].Problem == nil || got[0].Problem.Reason != route.Unavailable || got[1].Order == nil {
			t.Errorf("got %+v, want a problem and a status", got)
		}
		if took := time.Since(began); took >= 30*time.Second {
			t.Errorf("the answer takes %s, when the connection has ended", took)
		}
	})
}
