package notify

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/writ-pve/writ/domain/notice"
)

type splunk struct {
	poster          *poster
	token, hostname string
}

// Splunk posts events to Splunk's HTTP Event Collector. The address needs no path.
func Splunk(address, token string, secure TLS) (notice.EventTarget, error) {
	p, err := newPoster(address, secure)
	if err != nil {
		return nil, err
	}
	if strings.Trim(p.address.Path, "/") == "" {
		p.address.Path = "/services/collector/event"
	}
	hostname, _ := os.Hostname() // without one, Splunk uses its own
	return &splunk{poster: p, token: token, hostname: hostname}, nil
}

// A splunkEnvelope leaves index and source type to the token's settings.
type splunkEnvelope struct {
	Time   jsontext.Value `json:"time"` // UNIX seconds; otherwise the event gets the time of its arrival
	Host   string         `json:"host,omitempty"`
	Source string         `json:"source"`
	Event  notice.Event   `json:"event"`
}

func (*splunk) Unsure() time.Duration { return 0 }

// Send posts a batch: one envelope after the other, without an array around them.
func (s *splunk) Send(ctx context.Context, events []notice.Event) error {
	if len(events) == 0 {
		return nil
	}
	var body strings.Builder
	for _, e := range events {
		at := fmt.Appendf(nil, "%d.%03d", e.Time.Unix(), e.Time.Nanosecond()/1e6)
		if err := json.MarshalWrite(&body, splunkEnvelope{Time: at, Host: s.hostname, Source: "writ", Event: e}, sameTimes); err != nil {
			return err
		}
		body.WriteByte('\n')
	}
	return s.poster.post(ctx, body.String(), map[string]string{"Content-Type": "application/json", "Authorization": "Splunk " + s.token})
}
