package api

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// StatusError is an answer with any status except 200, from the host or something in between.
type StatusError struct {
	Method, Path string // of the request; the path below the API's root

	Status int
	// Reason is the reason phrase, where Proxmox VE puts the first line of its error.
	Reason string
	// Message is the complete error. It is empty before Proxmox VE 8.3 and if the body isn't the API's JSON.
	Message string
	// Errors are the errors by parameter, only from the API's JSON.
	Errors map[string]string
	// Body is the beginning of the body.
	Body string

	FromAPI bool // the body was the API's JSON: an object with data
	HTML    bool // the body was a page, which the API never sends
}

// Error returns the request, the status and the host's error.
func (e *StatusError) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s %s: %d %s", e.Method, e.Path, e.Status, ClipTo(e.Text(), 500))
	for _, name := range slices.Sorted(maps.Keys(e.Errors)) {
		fmt.Fprintf(&b, "; %s: %s", Clip(name), Clip(strings.TrimSuffix(e.Errors[name], "\n")))
	}
	return b.String()
}

// Text returns the host's error as completely as possible, without the final line feed.
func (e *StatusError) Text() string {
	if e.Message != "" {
		return strings.TrimSuffix(e.Message, "\n")
	}
	return e.Reason
}

// AsStatus returns the StatusError in an error, or nil.
func AsStatus(err error) *StatusError {
	e, _ := errors.AsType[*StatusError](err)
	return e
}

// ParamError returns a parameter's error, or "".
func (e *StatusError) ParamError(param string) string {
	return strings.TrimSuffix(e.Errors[param], "\n")
}

// RequestError means that there was no usable answer.
type RequestError struct {
	Method, Path string
	// Written is false only if no byte of the request can have been sent.
	Written bool
	Err     error
}

// Error returns the cause and whether the request may have been sent.
func (e *RequestError) Error() string {
	fate := "not sent"
	if e.Written {
		fate = "no usable answer"
	}
	return fmt.Sprintf("%s %s: %s: %v", e.Method, e.Path, fate, e.Err)
}

// Unwrap returns the cause.
func (e *RequestError) Unwrap() error { return e.Err }

// ConnectError means that a host wasn't reached or has an unknown certificate.
type ConnectError struct {
	Host string
	Err  error
}

func (e *ConnectError) Error() string { return fmt.Sprintf("connect to %s: %v", e.Host, e.Err) }

// Unwrap returns the cause.
func (e *ConnectError) Unwrap() error { return e.Err }

func readStatusError(req *http.Request, res *http.Response) *StatusError {
	// The status is known, so a read error doesn't matter, and an incomplete body isn't valid JSON.
	body, _ := io.ReadAll(io.LimitReader(res.Body, maxErrorReply))
	_, reason, _ := strings.Cut(res.Status, " ")
	e := &StatusError{
		Method: req.Method, Path: pathBelowRoot(req),
		Status: res.StatusCode,
		Reason: ClipTo(reason, 1000),
		Body:   Clip(string(body)),
	}
	start := bytes.TrimSpace(body)
	e.HTML = bytes.HasPrefix(start, []byte("<")) || strings.HasPrefix(res.Header.Get("Content-Type"), "text/html")
	var shape struct {
		Data    jsontext.Value    `json:"data"`
		Message string            `json:"message"`
		Errors  map[string]string `json:"errors"`
	}
	if err := json.Unmarshal(body, &shape, jsontext.AllowInvalidUTF8(true)); err == nil && shape.Data != nil {
		e.FromAPI = true
		e.Message = shape.Message
		e.Errors = shape.Errors
	}
	return e
}

// Unanswered reports whether the request got no answer, so that a retry may help. An invalid answer doesn't count.
func Unanswered(err error) bool {
	se := AsStatus(err)
	if se == nil {
		_, ok := errors.AsType[*RequestError](err)
		return ok
	}
	switch se.Status {
	case http.StatusForbidden:
		return false
	case http.StatusBadRequest, http.StatusInternalServerError:
		return !se.FromAPI
	}
	return true
}

// Unavailable reports whether the host, node or daemon couldn't be reached: no connection, a timeout, or a proxy's
// status (502 to 504, or 595 to 599 from Proxmox VE's own).
func Unavailable(err error) bool {
	if se := AsStatus(err); se != nil {
		return se.Status >= http.StatusBadGateway
	}
	_, ok := errors.AsType[*RequestError](err)
	return ok
}
