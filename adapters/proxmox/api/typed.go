package api

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"

	"github.com/go-json-experiment/json/jsontext"
	pve "github.com/luthermonson/go-proxmox"
)

// Typed offers the typed reads of go-proxmox that fit writ. Each sends one request through Get, and returns the same errors.
//
// In version 0.12.0, these look suitable, but aren't:
//   - Guests and other resources: it drops a guest's lock, and one container with cpulimit 0.5 makes the whole list fail.
//   - A guest's configuration: it drops unknown options, adds a request for the status, and can't ask for current=1.
//   - Users: one user who is locked out of a second factor makes the whole list fail.
//   - Tokens: it needs another request for the user, and fails on the quoted numbers that the host sends.
//   - The access control list: it reads a missing propagate as 0, although the API's default is 1.
//   - Members of a pool: it requests another path, and decodes the members like resources.
//   - Quorum: it reads a missing quorate or online as 0, where writ must report an invalid answer.
//   - The next free VMID: it rejects a number without quotes. It also takes any status 200 to mean that a VMID is free.
//   - Options of storages: it drops the server, export and pool, which show that two storages hold the same files.
//   - Setup's changes and logins: it sends JSON instead of the form that setup shows, and drops the flag for a second factor.
//   - Mutations: it may send several calls for one destroy. Its retries, failover and automatic login can repeat a call, so they stay off.
type Typed struct {
	base *url.URL // the library needs one, but get chooses the node
	get  func(ctx context.Context, path string) (Reply, error)
}

// The library's types that callers need to name.
type (
	// Version is the version of Proxmox VE.
	Version = pve.Version
	// NodeStatus is a node in one of the cluster's two lists, each of which fills other fields.
	NodeStatus = pve.NodeStatus
	// Privileges maps each privilege on an object to whether it propagates.
	Privileges = pve.Permission
	// Permissions are privileges by object.
	Permissions = pve.Permissions
)

// Typed reads from the front node with the API token.
func (c *Client) Typed() Typed {
	return Typed{c.Front.URL, func(ctx context.Context, path string) (Reply, error) {
		return c.Get(ctx, c.ActiveFront(ctx), path)
	}}
}

// TypedAt reads from an endpoint with the API token.
func (c *Client) TypedAt(at Endpoint) Typed {
	return Typed{at.URL, func(ctx context.Context, path string) (Reply, error) { return c.Get(ctx, at, path) }}
}

// TypedAs reads from the front node as a user.
func (c *Client) TypedAs(user UserReader) Typed {
	return Typed{c.Front.URL, func(ctx context.Context, path string) (Reply, error) {
		return GetAsUser(ctx, user, c.ActiveFront(ctx), path)
	}}
}

// Version returns the host's version.
func (t Typed) Version(ctx context.Context) (*Version, error) {
	return typedRead(t, func(c *pve.Client) (*Version, error) { return c.Version(ctx) })
}

// Nodes lists the nodes with the fingerprints of their certificates. Their names are in the field Node.
func (t Typed) Nodes(ctx context.Context) (pve.NodeStatuses, error) {
	return typedRead(t, func(c *pve.Client) (pve.NodeStatuses, error) { return c.Nodes(ctx) })
}

// Members lists the nodes with their addresses. Their names are in the field Name.
func (t Typed) Members(ctx context.Context) (pve.NodeStatuses, error) {
	return typedRead(t, func(c *pve.Client) (pve.NodeStatuses, error) {
		cluster, err := c.Cluster(ctx)
		return cluster.Nodes, err
	})
}

// NextID returns the next free VMID. The host quotes it, but its schema promises an integer, which the library's own NextID
// rejects.
func (t Typed) NextID(ctx context.Context) (int, error) {
	return typedRead(t, func(c *pve.Client) (int, error) {
		var vmid Number
		err := c.Get(ctx, "/cluster/nextid", &vmid)
		return int(vmid), err
	})
}

// Time reads a node's clock.
func (t Typed) Time(ctx context.Context, node string) (*pve.NodeTime, error) {
	node = url.PathEscape(node) // the library escapes nothing
	return typedRead(t, func(c *pve.Client) (*pve.NodeTime, error) { return c.NodeRef(node).Time(ctx) })
}

// Roles lists the roles.
func (t Typed) Roles(ctx context.Context) (pve.Roles, error) {
	return typedRead(t, func(c *pve.Client) (pve.Roles, error) { return c.Roles(ctx) })
}

// Groups lists the groups of users.
func (t Typed) Groups(ctx context.Context) (pve.Groups, error) {
	return typedRead(t, func(c *pve.Client) (pve.Groups, error) { return c.Groups(ctx) })
}

// Pools lists the resource pools, without their members.
func (t Typed) Pools(ctx context.Context) (pve.Pools, error) {
	return typedRead(t, func(c *pve.Client) (pve.Pools, error) { return c.Pools(ctx) })
}

// Permissions returns the reader's own privileges on an object, or on all objects if it is empty.
func (t Typed) Permissions(ctx context.Context, object string) (Permissions, error) {
	return t.permissions(ctx, pve.PermissionsOptions{Path: object})
}

// PermissionsOf returns all privileges of another user or token.
func (t Typed) PermissionsOf(ctx context.Context, id string) (Permissions, error) {
	return t.permissions(ctx, pve.PermissionsOptions{UserID: id})
}

func (t Typed) permissions(ctx context.Context, o pve.PermissionsOptions) (Permissions, error) {
	return typedRead(t, func(c *pve.Client) (Permissions, error) { return c.Permissions(ctx, &o) })
}

// typedRead runs one call of the library. Each gets a new client, because a client stores answers without a lock.
func typedRead[T any](t Typed, read func(*pve.Client) (T, error)) (result T, err error) {
	through := &typedTransport{Typed: t}
	defer func() {
		if p := recover(); p != nil { // the library asserts the types of some fields without a check
			err = fmt.Errorf("%v", p)
		}
		var none T
		switch {
		case through.err != nil: // the library wraps our errors, and drops some
			result, err = none, through.err
		case err != nil:
			result, err = none, fmt.Errorf("GET %s: the answer's data can't be read: %s", through.path, Clip(err.Error()))
		}
	}()
	return read(libraryClient(t.base, through))
}

// typedTransport answers the library's one request with Get. It has no other way to the host, so the library sees no
// credential, and can neither change anything nor add a request.
type typedTransport struct {
	Typed

	path string // of the request; empty before it
	err  error
}

// RoundTrip implements http.RoundTripper.
func (t *typedTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	var data []byte
	if data, t.err = t.read(req); t.err != nil {
		return nil, t.err
	}
	body := slices.Concat([]byte(`{"data":`), data, []byte(`}`))
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(bytes.NewReader(body))}, nil
}

func (t *typedTransport) read(req *http.Request) ([]byte, error) {
	path := pathBelowRoot(req)
	if req.Method != http.MethodGet || t.path != "" {
		return nil, &RequestError{Method: req.Method, Path: path, Err: errors.New("refused: a typed call may send only one GET")}
	}
	t.path = path
	if req.URL.RawQuery != "" {
		t.path += "?" + req.URL.RawQuery
	}
	r, err := t.get(req.Context(), t.path)
	if err != nil {
		return nil, err
	}
	if r.hasNull() {
		return nil, fmt.Errorf("GET %s: the answer's data, or one of its rows, is null", t.path)
	}
	return r.data, nil
}

// hasNull reports whether the data or one of its rows is null. The library would return an empty list or a nil row.
func (r Reply) hasNull() bool {
	isNull := func(v jsontext.Value) bool { return v.Kind() == jsontext.KindNull }
	var rows []jsontext.Value
	if r.data.Kind() == jsontext.KindBeginArray && unmarshal(r.data, &rows) == nil {
		return slices.ContainsFunc(rows, isNull)
	}
	return isNull(r.data)
}
