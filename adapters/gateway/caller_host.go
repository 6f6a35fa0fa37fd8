package gateway

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// A Refusal is an error response that the client gets as from the host.
type Refusal struct {
	Status int
	Text   string
}

func (r *Refusal) Error() string { return strconv.Itoa(r.Status) + " " + r.Text }

// The host's errors for missing and invalid credentials.
var (
	noTicket    = &Refusal{Status: http.StatusUnauthorized, Text: "No ticket"}
	notAccepted = &Refusal{Status: http.StatusUnauthorized, Text: "Authentication failed!"}
)

const (
	apiRoot = "/api2/json"
	// hostTimeout is longer than the 30 s after which the host itself gives up.
	hostTimeout = 45 * time.Second
	largeAnswer = 1 << 20
)

type answer struct {
	status int
	reason string
	body   []byte
}

func (a answer) String() string { return strconv.Itoa(a.status) + " " + a.reason }

// sendAs sends a request with only the client's credential. It returns a *Refusal if the host rejects that.
func (c *Callers) sendAs(ctx context.Context, as credential, method, path string) (answer, error) {
	ctx, cancel := context.WithTimeout(ctx, hostTimeout)
	defer cancel()

	u := *c.front.node(ctx, c.host)
	u.Path, u.RawQuery, _ = strings.Cut(apiRoot+path, "?")
	req, err := http.NewRequestWithContext(ctx, method, u.String(), nil)
	if err != nil {
		return answer{}, fmt.Errorf("ask the host: %w", err)
	}
	as.put(req.Header)

	resp, err := c.transport.RoundTrip(req)
	if err != nil {
		return answer{}, fmt.Errorf("can't authenticate the client with the host: %w", err)
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(io.LimitReader(resp.Body, largeAnswer))
	if err != nil {
		return answer{}, fmt.Errorf("can't authenticate the client with the host: %w", err)
	}

	_, reason, _ := strings.Cut(resp.Status, " ")
	if resp.StatusCode == http.StatusUnauthorized {
		return answer{}, &Refusal{Status: resp.StatusCode, Text: reason}
	}
	return answer{resp.StatusCode, reason, body}, nil
}

// checkCredential returns an error unless the host accepts the credential. For a write it sends a POST that no host
// implements: the host then also checks the CSRF token, before it notices that the call doesn't exist.
func (c *Callers) checkCredential(ctx context.Context, who credential, write bool) error {
	const path = "/version"
	method, want := http.MethodGet, http.StatusOK
	if write {
		method, want = http.MethodPost, http.StatusNotImplemented
	}
	got, err := c.sendAs(ctx, who, method, path)
	if err != nil {
		return err
	}
	wrongReason := write && got.reason != "Method '"+method+" "+path+"' not implemented"
	if got.status != want || wrongReason {
		return fmt.Errorf("can't authenticate the client with the host: it answered %q", got)
	}
	return nil
}

// isBefore9 reports whether the node that gets the calls runs Proxmox VE 8, the oldest version that writ supports.
func (c *Callers) isBefore9(ctx context.Context, who credential) (bool, error) {
	got, err := c.sendAs(ctx, who, http.MethodGet, "/version")
	if err != nil {
		return false, err
	}

	var answer struct {
		Data struct {
			Version string `json:"version"`
		} `json:"data"`
	}
	if got.status != http.StatusOK || json.Unmarshal(got.body, &answer) != nil {
		return false, fmt.Errorf("can't read the host's version: it answered %q", got)
	}
	return strings.HasPrefix(answer.Data.Version, "8."), nil
}

// privilegesOf returns the privileges that a credential has on an object, as the host computes them.
func (c *Callers) privilegesOf(ctx context.Context, who credential, object string) (map[string]bool, error) {
	got, err := c.sendAs(ctx, who, http.MethodGet, "/access/permissions?path="+url.QueryEscape(object))
	if err != nil {
		return nil, err
	}
	if got.status != http.StatusOK {
		return nil, fmt.Errorf("can't read the client's permissions from the host: it answered %q", got)
	}
	// The values say whether objects below inherit the privilege.
	var permissions struct {
		Data map[string]map[string]any `json:"data"`
	}
	if err := json.Unmarshal(got.body, &permissions); err != nil || permissions.Data == nil {
		return nil, errors.Join(errors.New("can't parse the client's permissions from the host"), err)
	}
	privileges := make(map[string]bool)
	for name := range permissions.Data[object] {
		privileges[name] = true
	}
	return privileges, nil
}
