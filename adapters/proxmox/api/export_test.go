package api

import (
	"context"
	"net/url"

	pve "github.com/luthermonson/go-proxmox"

	"github.com/writ-pve/writ/domain/op"
)

// destroying is an attempt to destroy VM 105 on node pve1.
func destroying() Scope {
	return Scope{
		Node: "pve1", Guest: op.Guest{Type: op.QEMU, VMID: 105},
		Form: &Form{Method: "DELETE", Path: "/nodes/pve1/qemu/105", May: Params{"purge": BooleanForm}},
	}
}

// Smuggle sends requests like a faulty library, all within the call for the announced request. It returns the last one's
// error.
func (c *Client) Smuggle(ctx context.Context, announced op.Request, method string, targets ...string) error {
	x := c.smuggling(announced)
	var err error
	for _, target := range targets {
		if err = c.Front.writes.Req(withCall(ctx, x), method, target, nil, nil); err != nil {
			err = ownError(method, target, err)
		}
	}
	return err
}

func (c *Client) smuggling(announced op.Request) *call {
	return &call{host: c.Front.URL.Host, want: announced, change: &Mutation{Kind: ActOnTarget, Request: announced, Scope: destroying()}}
}

// SmuggleWith sends the wipe of a disk or the destroy of a guest with a user's ticket, or without a user with a token.
func (c *Client) SmuggleWith(ctx context.Context, user string, wipe bool) error {
	announced, scope := op.Request{Method: "DELETE", Path: "/nodes/pve1/qemu/105"}, destroying()
	if wipe {
		announced = op.Request{Method: "PUT", Path: "/nodes/pve1/disks/wipedisk", Query: "disk=%2Fdev%2Fsdb"}
		scope = Scope{
			Node: "pve1", ByRoot: true, Form: &Form{Method: "PUT", Path: announced.Path, Must: Params{"disk": Exactly("/dev/sdb")}},
		}
	}
	as := &Credential{ID: "a@pve!t", Secret: "s"}
	if user != "" {
		as = &Credential{ID: user, ticket: "t", csrf: "c"}
	}
	target := announced.Path
	if announced.Query != "" {
		target += "?" + announced.Query
	}
	x := &call{host: c.Front.URL.Host, as: as, want: announced, change: &Mutation{Kind: ActOnTarget, Request: announced, Scope: scope}}
	err := c.Front.writes.Req(withCall(ctx, x), announced.Method, target, nil, nil)
	if err != nil {
		err = ownError(announced.Method, target, err)
	}
	return err
}

// ReadAsRoot reads with a ticket of root@pam.
func (c *Client) ReadAsRoot(ctx context.Context, path string) error {
	_, err := c.GetAs(ctx, c.Front, path, &Credential{ID: RootUser, ticket: "t", csrf: "c"})
	return err
}

// SmuggleBody sends a request with a body over the connection for writes.
func (c *Client) SmuggleBody(ctx context.Context, announced op.Request) error {
	x := c.smuggling(announced)
	err := c.Front.writes.Req(withCall(ctx, x), announced.Method, announced.Path, []byte(`{"purge":1}`), nil)
	return ownError(announced.Method, announced.Path, err)
}

// SmuggleRead sends a request that is not a read over the connection for reads.
func (c *Client) SmuggleRead(ctx context.Context, method, target string) error {
	x := &call{host: c.Front.URL.Host, want: op.Request{Method: method}}
	return ownError(method, target, c.Front.reads.Req(withCall(ctx, x), method, target, nil, nil))
}

// SmuggleBare sends a request outside of any call.
func (c *Client) SmuggleBare(ctx context.Context, method, target string) error {
	return ownError(method, target, c.Front.writes.Req(ctx, method, target, nil, nil))
}

// CheckMutation checks a mutation of attempt 1 on VM 105.
func CheckMutation(kind MutationKind, token string, req op.Request, body url.Values) error {
	s := destroying()
	s.User, s.Token, s.Role, s.Rights = "writ@pve", token, "WritAttempt", []Right{{"/vms/105", "VM.Allocate"}}
	return Mutation{Kind: kind, Request: req, Body: body, Scope: s}.Check()
}

// SmuggleTyped runs any call of the library as a typed read.
func (c *Client) SmuggleTyped(call func(*pve.Client) error) error {
	_, err := typedRead(c.Typed(), func(library *pve.Client) (bool, error) { return true, call(library) })
	return err
}
