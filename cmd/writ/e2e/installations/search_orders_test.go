//go:build slow || long

package installations

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/pastapi"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections/audit"
)

// An audited order or refusal must be found by each of its words.
type audited struct {
	id    string
	words []string
}

// judgeActivity searches for each order and each refused writ that the audit knows, at the service and in an export.
func (w *world) judgeActivity() {
	g := w.guests[0]
	unsigned := op.Intent{Class: op.GuestDestroy, Target: op.Target{Node: g.Node, Guest: &op.Guest{Type: op.GuestType(g.Kind), VMID: g.VMID}}}
	w.at.Service.Engine.RunSignedJob(w.T.Context(), job.Submission{Intent: unsigned, SubmittedBy: "stranger"})

	var all []audited
	for _, g := range w.guests {
		all = append(all, w.auditedOf(g)...)
	}

	export, release := w.openExport()
	defer release()
	readers := map[string]func(path string, into any) bool{
		"the service": func(path string, into any) bool {
			clocktest.Pass(100 * time.Millisecond) // the searches must stay below the rate limit
			return w.get(w.at, path, into)
		},
		"an export": export,
	}

	for name, get := range readers {
		found := map[string][]string{}
		for _, a := range all {
			for _, word := range a.words {
				if found[word] == nil {
					found[word] = idsFound(get, word)
				}
				if !slices.Contains(found[word], a.id) {
					w.breach("law 6, search", "at %s, a search for %q lacks %s", name, word, a.id)
				}
			}
		}
	}
}

// auditedOf returns what a whole audit tells about a guest's number.
func (w *world) auditedOf(g *guest) (all []audited) {
	var told struct {
		Guests       []audit.GuestStory
		RefusedWrits audit.RefusedWrits `json:"refused_writs"`
	}
	w.ask(&told, fmt.Sprint("audit why --verify ", g.VMID))
	number := fmt.Sprint("guest ", g.VMID)

	for _, s := range told.Guests {
		for _, id := range s.Orders {
			var status request.Status
			clocktest.Pass(100 * time.Millisecond)
			w.get(w.at, "/v1/orders/"+id, &status)

			words := []string{id, number, status.Name, status.RequestedBy, status.EndedBy, status.Reason, fmt.Sprintf("%.8s", string(status.StandingOrder))}
			if status.StandingOrder == "" {
				words = append(words, status.ApprovedBy...)
			}
			all = append(all, audited{id, slices.DeleteFunc(words, func(word string) bool { return word == "" || len(word) > 255 })})
		}
	}

	for _, r := range told.RefusedWrits.Newest {
		all = append(all, audited{fmt.Sprint("refusal ", r.Position), []string{number, r.Caller, cmp.Or(r.Claimed.NonceShort, r.Claimed.Class)}})
	}
	return all
}

func idsFound(get func(path string, into any) bool, word string) []string {
	var page ops.Activity
	get("/v1/activity?orders=true&kind=operation&limit=500&search="+url.QueryEscape(word), &page)

	ids := []string{}
	for _, item := range page.Items {
		if row := cmp.Or(item.Op, item.Order); row != nil {
			ids = append(ids, row.Nonce[:8])
		} else {
			ids = append(ids, fmt.Sprint("refusal ", item.RefusedWrit.Position))
		}
	}
	return ids
}

// openExport returns a reader of the ledger's export.
func (w *world) openExport() (get func(path string, into any) bool, release func()) {
	file := w.newFile("export")
	w.mustRun("audit export --out", file)
	data := w.read(file)
	src, err := audit.OpenExport(strings.NewReader(data), int64(len(data)))
	w.must(err)

	quiet := &console.Console{Now: time.Now, Err: io.Discard}
	past, release, err := pastapi.Load(w.T.Context(), src, pastapi.Moment{}, quiet.NewProgressMeter)
	w.must(err)

	return func(path string, into any) bool {
		call, err := http.NewRequestWithContext(w.T.Context(), http.MethodGet, "http://localhost"+path, nil)
		w.must(err)
		reply, err := past.RoundTrip(call)
		w.must(err)
		defer reply.Body.Close()
		return json.NewDecoder(reply.Body).Decode(into) == nil
	}, release
}
