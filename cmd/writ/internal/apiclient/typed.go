package apiclient

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/adapters/httpapi/route"
)

// API returns the public client, which commands use for the routes that it has.
func (c *Client) API() *client.Client { return &client.Client{URL: c.Base, HTTP: transport{c}} }

// A transport gives the public client the commands' socket, credentials and advice.
type transport struct{ client *Client }

// Do sends a request, as Client.Do does.
func (t transport) Do(req *http.Request) (resp *http.Response, err error) {
	var body []byte
	if req.Body != nil {
		if body, err = io.ReadAll(req.Body); err != nil {
			return nil, err
		}
	}

	t.client.insistence.repeat(req.Context(), func() *route.Problem {
		resp, err = t.sendOnce(req, body) //nolint:bodyclose // the caller closes it
		problem, _ := errors.AsType[*route.Problem](err)
		return problem
	})
	return resp, err
}

// sendOnce returns a problem as an error, because it adds advice about flags.
func (t transport) sendOnce(req *http.Request, body []byte) (*http.Response, error) {
	c, path := t.client, req.URL.RequestURI()
	resp, err := c.send(req.Context(), req.Method, path, req.Header, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusBadRequest && !strings.HasPrefix(resp.Header.Get("Content-Type"), "application/problem+json") {
		return resp, nil
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(io.LimitReader(resp.Body, MaxReplyBytes))
	if err != nil {
		return nil, fmt.Errorf("ask %s: read the answer: %w", c.Base, err)
	}
	r, err := c.readReply(path, resp, data)
	if err != nil {
		return nil, err
	}
	return nil, r.Problem
}
