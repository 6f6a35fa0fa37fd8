package api_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
)

func TestOnlyOwnShutdownsOfTheGuestAreAborted(t *testing.T) {
	token := "!w-" + strings.Repeat("a", 40) + "-1"
	for name, change := range map[string]func(*api.UPID){
		"":              func(*api.UPID) {},
		"another guest": func(u *api.UPID) { u.ID = "106" },
		"another node":  func(u *api.UPID) { u.Node = "pve2" },
		"a destroy":     func(u *api.UPID) { u.Type = "qmdestroy" },
		"another user":  func(u *api.UPID) { u.User = "alice@pve" + token },
		"another token": func(u *api.UPID) { u.User = "writ@pve!script" },
	} {
		task := api.UPID{Node: "pve1", Type: "qmshutdown", ID: "105", User: "writ@pve" + token}
		change(&task)
		m := api.Mutation{
			Kind: api.Abort, Scope: api.Scope{User: "writ@pve", Node: "pve1", Guest: op.Guest{Type: op.QEMU, VMID: 105}, Task: task},
			Request: op.Request{Method: "DELETE", Path: task.Path()},
		}
		if err := m.Check(); (err == nil) != (name == "") {
			t.Errorf("%q: got %v", name, err)
		}
	}
}
