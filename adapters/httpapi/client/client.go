// Package client calls a running writ service over HTTP. A program can submit a signed file (a writ), or request an operation, sign
// it and wait for its end. It can also keep a guest, read the service's status, and follow the ledger's events.
//
// If the service rejects a call, the error wraps a [*route.Problem], whose Reason is stable. After status 503 or any other kind of
// error, a change may still have been made. The client never repeats a change, and each method says whether the caller may.
//
// The client reads keys of up to 64 KiB, writs of 256 KiB, and answers of 16 MiB.
package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/internal/textfile"
)

const maxReplyBytes = 16 << 20

// A Client calls one service. Only URL is required. Its methods may be called concurrently.
type Client struct {
	URL   string // such as https://writ.example.org:7420
	Token string // from writ token create; it may be the whole content of its file

	// HTTP sends the requests. Set an *http.Client for your own certificates, but without a Timeout, which would cut off long waits.
	// The default trusts the system's authorities. An *http.Client follows no redirects here, whatever its CheckRedirect says.
	HTTP interface {
		Do(*http.Request) (*http.Response, error)
	}

	// OnRetry is called before Wait or Events pauses and reconnects. If it returns an error, they end with that error. Without
	// OnRetry, they fail if their first call fails, and after that reconnect until their context ends. Once the service
	// has answered, they also outlast a proxy's own errors. They obey Retry-After.
	OnRetry func(err error, pause time.Duration) error
}

// On a reused connection, net/http may send a request twice.
var defaultHTTP = &http.Client{Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}}

// Status returns whether all is well, and what needs people's attention.
func (c *Client) Status(ctx context.Context) (httpapi.ServiceStatus, error) {
	return get[httpapi.ServiceStatus](ctx, c, "/v1/status")
}

func get[T any](ctx context.Context, c *Client, path string) (result T, err error) {
	err = c.call(ctx, http.MethodGet, path, http.Header{}, nil, &result)
	return result, err
}

func post[T any](ctx context.Context, c *Client, path string, header http.Header, body any) (*T, error) {
	data, err := json.Marshal(body)
	if err != nil {
		return nil, err
	}
	header.Set("Content-Type", "application/json")
	result := new(T)
	if err := c.call(ctx, http.MethodPost, path, header, bytes.NewReader(data), result); err != nil {
		return nil, err
	}
	return result, nil
}

func (c *Client) call(ctx context.Context, method, path string, header http.Header, body io.Reader, result any) error {
	header.Set("Accept", "application/json")
	reply, err := c.send(ctx, method, path, header, body)
	if err != nil {
		return err
	}
	defer reply.Close()
	data, err := io.ReadAll(io.LimitReader(reply, maxReplyBytes+1))
	if err != nil {
		return connectionError{fmt.Errorf("ask %s: read the answer: %w", c.URL, err)}
	}
	if len(data) > maxReplyBytes {
		return fmt.Errorf("ask %s: the answer has more than %d bytes, so writ didn't send it", c.URL, maxReplyBytes)
	}
	if err := json.Unmarshal(data, result); err != nil {
		return fmt.Errorf("ask %s: the answer can't be read: %w", c.URL, err)
	}
	return nil
}

// send sends one request. It returns the body of a successful answer that has the type in the Accept header.
func (c *Client) send(ctx context.Context, method, path string, header http.Header, body io.Reader) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(ctx, method, strings.TrimRight(c.URL, "/")+path, body)
	if err != nil || req.URL.Host == "" {
		return nil, fmt.Errorf("the client's URL %q is not that of a service, such as http://127.0.0.1:7420", c.URL)
	}
	// Without GetBody, net/http can't repeat a change, not even one with an idempotency key.
	req.Header, req.GetBody = header, nil
	if err := c.authorize(header); err != nil {
		return nil, err
	}

	resp, err := c.do(req)
	if withURL, ok := errors.AsType[*url.Error](err); ok {
		err = fmt.Errorf("ask %s: %w", c.URL, withURL.Err) // the path may contain a nonce
	}
	if err != nil {
		return nil, connectionError{err}
	}

	kind, _, _ := strings.Cut(resp.Header.Get("Content-Type"), ";")
	if resp.StatusCode < http.StatusMultipleChoices && kind == header.Get("Accept") {
		return resp.Body, nil
	}
	defer resp.Body.Close()

	pause := route.RetryAfterIn(resp.Header)
	if kind == "application/problem+json" {
		problem := new(route.Problem)
		err := json.NewDecoder(io.LimitReader(resp.Body, maxReplyBytes)).Decode(problem)
		if err == nil && problem.Status == resp.StatusCode && problem.Reason != "" {
			problem.RetryAfter(int(pause.Seconds()))
			return nil, problem
		}
	}

	err = fmt.Errorf("ask %s: the answer is not one of writ's (%s, %s): is there something else in between?", c.URL, resp.Status, kind)
	if strings.HasPrefix(resp.Header.Get("Server"), "pve-api-daemon") {
		err = fmt.Errorf("ask %s: %w", c.URL, ErrHostsAddress)
	}
	if to, invalid := resp.Location(); invalid == nil {
		err = fmt.Errorf("ask %s: it redirects to %s://%s (%s): use the service's own URL", c.URL, to.Scheme, to.Host, resp.Status)
	}
	return nil, proxyError{err, resp.StatusCode, pause}
}

// ErrHostsAddress means that Proxmox VE has answered in place of the service.
var ErrHostsAddress = errors.New("that is Proxmox VE or its gateway: use the URL of writ's own page, by default on port 7420")

// authorize adds the token to a header. Its errors don't quote the token.
func (c *Client) authorize(header http.Header) error {
	if len(c.Token) > textfile.MaxSecret {
		return fmt.Errorf("the client's Token has more than %d bytes, so it is not from writ token create", textfile.MaxSecret)
	}
	token, err := textfile.DecodePlain([]byte(c.Token))
	switch token = bytes.TrimSpace(token); {
	case err != nil:
		return fmt.Errorf("the client's Token: %w", err)
	case bytes.ContainsRune(token, '\n'):
		return errors.New("the client's Token has more than one line: pass only the token")
	case len(token) > 0:
		header.Set("Authorization", "Bearer "+string(token))
	}
	return nil
}

// do follows no redirect. After status 301, net/http would turn a POST into a GET, whose answer can look like a success.
func (c *Client) do(req *http.Request) (*http.Response, error) {
	if given, ok := c.HTTP.(*http.Client); ok || c.HTTP == nil {
		direct := *cmp.Or(given, defaultHTTP)
		direct.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
		return direct.Do(req)
	}
	resp, err := c.HTTP.Do(req)
	if err == nil && resp.Request != nil && resp.Request.Response != nil {
		_ = resp.Body.Close()
		return nil, fmt.Errorf("ask %s: the client's HTTP has followed a redirect: use the service's own URL", c.URL)
	}
	return resp, err
}
