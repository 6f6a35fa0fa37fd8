package apiclient

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
)

const (
	// maxMessageBytes bounds one server-sent event: the largest event in JSON, and its frame.
	maxMessageBytes = eventstore.MaxEventBytes + 64<<10
	// silence is how long a stream may be silent: three heartbeats.
	silence = 45 * time.Second
)

// A Message is one server-sent event.
type Message struct {
	Name, ID, Data string
}

// A DisconnectedError says that a stream couldn't be opened, or broke off. It can be resumed after
// the last id.
type DisconnectedError struct{ err error }

func (e *DisconnectedError) Error() string { return e.err.Error() }

// DecodeEvent parses the data of a server-sent event. It ignores unknown members, as the service
// may be newer.
func DecodeEvent(data string, v any) error {
	if err := json.Unmarshal([]byte(data), v); err != nil {
		return fmt.Errorf("read an event of the service: %w", err)
	}
	return nil
}

// Stream passes server-sent events after lastID to take, until take fails or the stream ends. It
// returns the error of take, a *route.Problem, or a *DisconnectedError.
func (c *Client) Stream(ctx context.Context, path, lastID string, take func(Message) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	header := http.Header{"Accept": {"text/event-stream"}}
	if lastID != "" {
		header.Set("Last-Event-ID", lastID)
	}
	// Silence is the only sign of a dead connection.
	quiet := time.AfterFunc(silence, func() { cancel(fmt.Errorf("no data for %s", silence)) })
	defer quiet.Stop()
	resp, err := c.send(ctx, http.MethodGet, path, header, nil)
	if err != nil {
		if _, wrong := errors.AsType[*AddressError](err); wrong {
			return err
		}
		return &DisconnectedError{err}
	}
	defer resp.Body.Close()
	if kind, _, _ := strings.Cut(resp.Header.Get("Content-Type"), ";"); resp.StatusCode != http.StatusOK || kind != "text/event-stream" {
		data, err := io.ReadAll(io.LimitReader(resp.Body, MaxReplyBytes))
		if err != nil {
			return disconnected(ctx, err)
		}
		r, err := c.readReply(path, resp, data)
		if err == nil && r.Problem != nil {
			return r.Problem
		}
		var wrong *AddressError
		if errors.As(err, &wrong) {
			return err
		}
		switch resp.StatusCode {
		case http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
			return &DisconnectedError{err}
		}
		return errors.Join(err, fmt.Errorf("ask %s: the answer is not a stream of events", c.Base))
	}
	return readMessages(resp.Body, func(m Message) error {
		quiet.Reset(silence)
		return take(m)
	}, func(err error) error { return disconnected(ctx, err) })
}

func disconnected(ctx context.Context, err error) error {
	return &DisconnectedError{fmt.Errorf("the connection was lost: %w", causeWithoutURL(ctx, err))}
}

// causeWithoutURL returns why a request failed, without its URL, which may contain nonces.
func causeWithoutURL(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	var ue *url.Error
	if errors.As(err, &ue) {
		return ue.Err
	}
	return err
}

// readMessages parses a stream of server-sent events. It drops an incomplete event at the end.
func readMessages(r io.Reader, take func(Message) error, lost func(error) error) error {
	lines := bufio.NewScanner(r)
	lines.Buffer(make([]byte, 0, 64<<10), maxMessageBytes)
	lines.Split(wholeLines)
	var m Message
	for lines.Scan() {
		line := lines.Text()
		if line == "" {
			if err := take(m); err != nil {
				return err
			}
			m = Message{}
			continue
		}
		field, value, _ := strings.Cut(line, ":")
		value = strings.TrimPrefix(value, " ")
		switch field {
		case "event":
			m.Name = value
		case "id":
			m.ID = value
		case "data":
			m.Data += value // the service sends one line of it
		}
	}
	err := lines.Err()
	if errors.Is(err, bufio.ErrTooLong) {
		return fmt.Errorf("read the stream: an event has more than %d bytes, so writ didn't send it", maxMessageBytes)
	}
	if err == nil {
		err = io.ErrUnexpectedEOF
	}
	return lost(err)
}

// wholeLines is bufio.ScanLines without an incomplete last line.
func wholeLines(data []byte, atEOF bool) (advance int, line []byte, err error) {
	advance, line, err = bufio.ScanLines(data, false)
	if advance == 0 && atEOF {
		advance = len(data)
	}
	return advance, line, err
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
