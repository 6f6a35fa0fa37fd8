package notify

import (
	"context"
	"net/http"
	"time"

	"github.com/go-json-experiment/json"

	"github.com/writ-pve/writ/domain/notice"
)

// sameTimes gives all times the same length, also those with whole seconds. So collectors can sort them as text and parse
// them with one format.
var sameTimes = json.WithMarshalers(json.MarshalFunc(func(t time.Time) ([]byte, error) {
	return t.UTC().AppendFormat(nil, `"2006-01-02T15:04:05.000000000Z"`), nil
}))

type httpJSON struct {
	poster *poster
	header http.Header
}

// HTTPJSON posts batches of events as JSON arrays. The header may hold credentials.
func HTTPJSON(address string, header http.Header, secure TLS) (notice.EventTarget, error) {
	p, err := newPoster(address, secure)
	if err != nil {
		return nil, err
	}
	return &httpJSON{poster: p, header: header}, nil
}

func (*httpJSON) Unsure() time.Duration { return 0 }

func (h *httpJSON) Send(ctx context.Context, events []notice.Event) error {
	if len(events) == 0 {
		return nil
	}
	body, err := json.Marshal(events, sameTimes)
	if err != nil {
		return err
	}
	header := map[string]string{"Content-Type": "application/json"}
	for name := range h.header {
		header[name] = h.header.Get(name)
	}
	return h.poster.post(ctx, string(body), header)
}
