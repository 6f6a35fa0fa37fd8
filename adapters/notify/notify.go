// Package notify sends notices by webhook, ntfy, Slack or a compatible chat, and mail, and events to collectors.
package notify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/internal/httptransport"
)

// sendTime limits one try.
const sendTime = 15 * time.Second

// A poster sends notices by HTTP. Some addresses are credentials, so errors show only the host.
type poster struct {
	waitUnit time.Duration // of a number in Retry-After; zero: seconds
	address  *url.URL
	client   *http.Client
	tls      *handshaker
	gone     atomic.Bool // the address answered 410 Gone
}

func newPoster(address string, secure TLS) (*poster, error) {
	u, err := url.Parse(strings.TrimSpace(address))
	if err != nil || !slices.Contains([]string{"https", "http"}, u.Scheme) || u.Host == "" {
		return nil, errors.New("not an address that begins with https:// or http://")
	}
	if u.Scheme == "http" && secure.Certificate != nil {
		return nil, errUnencrypted
	}
	h := &handshaker{TLS: secure}
	transport := httptransport.New()
	transport.TLSClientConfig = h.config()
	transport.IdleConnTimeout = 5 * time.Second // Fluent Bit closes idle connections after 10 s, and logs that as an error
	return &poster{address: u, tls: h, client: &http.Client{
		// A redirect would send the message and the credential to an address that isn't configured.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport:     transport,
	}}, nil
}

// post sends one body, and returns nil if the target accepted it.
func (p *poster) post(ctx context.Context, body string, header map[string]string) error {
	if p.gone.Load() {
		return &notice.RefusedError{Why: p.address.Host + " answered 410 Gone before: configure the new address, and restart the service"}
	}

	ctx, cancel := context.WithTimeout(ctx, sendTime)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, p.address.String(), strings.NewReader(body))
	if err != nil {
		return p.failed(err)
	}
	req.Header.Set("User-Agent", "writ")
	for name, value := range header {
		req.Header.Set(name, value)
	}

	res, err := p.client.Do(req)
	if err != nil {
		return p.failed(err)
	}
	defer res.Body.Close()

	said, _ := io.ReadAll(io.LimitReader(res.Body, 512))
	answer := fmt.Sprintf("%s answered %s: %s", p.address.Host, res.Status, oneLine(string(said)))
	switch {
	case res.StatusCode >= 200 && res.StatusCode < 300:
		return nil
	case res.StatusCode >= 300 && res.StatusCode < 400:
		return fmt.Errorf("%s answered %s: the address has changed; configure the new one", p.address.Host, res.Status)
	case res.StatusCode == http.StatusGone:
		p.gone.Store(true)
		return &notice.RefusedError{Why: answer}
	case permanent(res.StatusCode):
		return &notice.RefusedError{Why: answer}
	}

	if wait := retryAfter(res.Header.Get("Retry-After"), cmp.Or(p.waitUnit, time.Second), time.Now()); wait > 0 {
		return &notice.LaterError{Why: answer, Wait: wait}
	}
	return errors.New(answer)
}

// retryAfter parses the header of this name: a number of units, or a time. It returns 0 if there is none.
func retryAfter(header string, unit time.Duration, now time.Time) time.Duration {
	if n, err := strconv.ParseUint(header, 10, 31); err == nil {
		return time.Duration(n) * unit
	}
	at, err := http.ParseTime(header)
	if err != nil {
		return 0
	}
	return at.Sub(now)
}

// permanent reports whether a status means that the target will never accept this message. A
// wrong credential, a rate limit or an outage can be over by the next try.
func permanent(status int) bool {
	return status == http.StatusBadRequest || status == http.StatusRequestEntityTooLarge || status == http.StatusUnprocessableEntity
}

// failed removes the address from an error.
func (p *poster) failed(err error) error {
	if of, ok := errors.AsType[*url.Error](err); ok {
		err = of.Err
	}
	return fmt.Errorf("send to %s: %w", p.address.Host, p.tls.explain(err))
}

func oneLine(s string) string { return strings.Join(strings.Fields(strings.ToValidUTF8(s, "?")), " ") }
