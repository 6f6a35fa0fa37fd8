package gateway

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync/atomic"

	"github.com/writ-pve/writ/domain/op"
)

// A Session sends requests of the gateway's own with a client's credential. It must begin none after the client's request has ended.
type Session struct {
	callers *Callers
	as      credential
	node    *url.URL // of the client's call; an op sends under another context
}

// SessionOf returns a session with the credential in a request.
func (c *Callers) SessionOf(r *http.Request) (Session, error) {
	as, err := c.credentialOf(r.Header)
	return Session{c, as, c.front.node(r.Context(), c.host)}, err
}

// A SessionResponse is the host's answer in a session.
type SessionResponse struct {
	Status int    `json:"-"`
	Reason string `json:"-"`
	// FromAPI means that the body was the API's JSON, with the members below.
	FromAPI bool              `json:"-"`
	Data    json.RawMessage   `json:"data"`
	Message string            `json:"message"`
	Errors  map[string]string `json:"errors"` // by parameter
}

// Text returns the host's error as completely as possible.
func (r SessionResponse) Text() string {
	if r.Message != "" {
		return strings.TrimSpace(r.Message)
	}
	return r.Reason
}

// errNotSent means that no connection to the host was made.
var errNotSent = errors.New("the host could not be reached")

// Do sends a request once, without following redirects. After any error but errNotSent, the host may have received it.
func (s Session) Do(ctx context.Context, r op.Request) (SessionResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, hostTimeout)
	defer cancel()
	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }})

	u := *s.node
	u.Path = apiRoot + r.Path
	body := ""
	if r.Method == http.MethodPost || r.Method == http.MethodPut {
		body = r.Query // the host limits and logs queries
	} else {
		u.RawQuery = r.Query
	}

	req, err := http.NewRequestWithContext(ctx, r.Method, u.String(), strings.NewReader(body))
	if err != nil {
		return SessionResponse{}, fmt.Errorf("%w: %v", errNotSent, err)
	}
	req.GetBody = nil // so that net/http can't repeat it
	if body != "" {
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	s.as.put(req.Header)

	resp, err := s.callers.transport.RoundTrip(req)
	if err != nil && !connected.Load() {
		return SessionResponse{}, fmt.Errorf("%w: %v", errNotSent, err)
	} else if err != nil {
		return SessionResponse{}, fmt.Errorf("no answer from the host: %w", err)
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(io.LimitReader(resp.Body, largeList))
	if err != nil {
		return SessionResponse{}, fmt.Errorf("the host's answer broke off: %w", err)
	}

	a := SessionResponse{Status: resp.StatusCode}
	_, a.Reason, _ = strings.Cut(resp.Status, " ")
	a.FromAPI = json.Unmarshal(text, &a) == nil && a.Data != nil
	return a, nil
}

// largeList has room for the backups of a large storage.
const largeList = 32 << 20

// Read decodes the data of a path. If the host refuses, the error is a *Refusal with its text.
func (s Session) Read(ctx context.Context, path, query string, into any) error {
	a, err := s.get(ctx, path, query)
	switch {
	case err != nil:
		return err
	case a.Status != http.StatusOK:
		return &Refusal{Status: a.Status, Text: a.Text()}
	}
	if err := json.Unmarshal(a.Data, into); err != nil {
		return fmt.Errorf("can't parse the host's answer to GET %s: %w", path, err)
	}
	return nil
}

// get sends a read. If that is about a storage's content, it waits for its turn, because a backup server can block the node.
func (s Session) get(ctx context.Context, path, query string) (SessionResponse, error) {
	r := op.Request{Method: http.MethodGet, Path: path, Query: query}
	below, onNode := strings.CutPrefix(path, "/nodes/")
	parts := strings.Split(below, "/")
	aboutContent := onNode && len(parts) > 3 && parts[1] == "storage"
	if !aboutContent || s.callers.inLane == nil {
		return s.Do(ctx, r)
	}

	var answer SessionResponse
	var failure error
	err := s.callers.inLane(ctx, parts[0], parts[2], func(ctx context.Context) int {
		answer, failure = s.Do(ctx, r)
		return answer.Status
	})
	if err != nil {
		return SessionResponse{}, err
	}
	return answer, failure
}
