package apiclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
)

// causeWithoutURL returns why a request failed, without its URL, which may contain nonces.
func causeWithoutURL(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	if ue, ok := errors.AsType[*url.Error](err); ok {
		return ue.Err
	}
	return err
}

// Export requests the events after a cursor, or all of them without one. The caller closes the
// body.
func (c *Client) Export(ctx context.Context, method, after string) (*http.Response, error) {
	path := "/v1/audit/export"
	if after != "" {
		path += "?after=" + url.QueryEscape(after)
	}
	return c.download(ctx, method, path)
}

// ExportChanges downloads the record of changes that passed the gateway. It is empty without a gateway.
func (c *Client) ExportChanges(ctx context.Context, w io.Writer) error {
	resp, err := c.download(ctx, http.MethodGet, "/v1/audit/changes")
	if errors.Is(err, errNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	_, err = io.Copy(w, resp.Body)
	return errors.Join(err, resp.Body.Close())
}

var errNotFound = errors.New("404 Not Found")

func (c *Client) download(ctx context.Context, method, path string) (*http.Response, error) {
	resp, err := c.send(ctx, method, path, http.Header{}, nil)
	if err != nil {
		return nil, err
	}
	switch resp.StatusCode {
	case http.StatusOK:
		return resp, nil
	case http.StatusNotFound:
		_ = resp.Body.Close()
		return nil, fmt.Errorf("ask %s for its export: %w", c.Base, errNotFound)
	}
	data, _ := io.ReadAll(io.LimitReader(resp.Body, MaxReplyBytes)) // what it says is only shown
	_ = resp.Body.Close()
	r, err := c.readReply(path, resp, data)
	switch {
	case err != nil:
		return nil, err
	case r.Problem != nil:
		return nil, fmt.Errorf("ask %s for its export: %s: %s", c.Base, resp.Status, r.Problem.Detail)
	}
	return nil, fmt.Errorf("ask %s for its export: %s", c.Base, resp.Status)
}
