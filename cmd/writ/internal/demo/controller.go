package demo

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

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
)

// controllerID is the API token of the controller.
const controllerID = "controller@pve!scaler"

// A controller only knows the API of Proxmox VE. It is careless: it identifies its machine only by the VMID,
// and repeats its delete.
type controller struct {
	url    string // the host's, or the gateway's
	secret string
	client *http.Client
	vmid   int
}

// addController creates a controller with its own API token.
func addController(sim *pvesim.Sim, at string, client *http.Client, vmid int) (controller, error) {
	userid, _, _ := strings.Cut(controllerID, "!")
	sim.AddUser(userid, "")
	sim.Grant("/", userid, "PVEAdmin", true)
	secret, err := sim.AddToken(controllerID, pvesim.Token{})
	return controller{url: at, secret: secret, client: client, vmid: vmid}, err
}

// makeMachine creates the machine that the controller deletes later.
func (c controller) makeMachine(ctx context.Context) error {
	made, err := c.call(ctx, http.MethodPost, "/nodes/pve1/qemu", url.Values{
		"vmid": {strconv.Itoa(c.vmid)}, "name": {"worker-1"}, "memory": {"512"}, "scsi0": {"local-lvm:8"}, "net0": {"virtio,bridge=vmbr0"},
	})
	if err == nil && made.code != http.StatusOK {
		err = errors.New(made.status)
	}
	if err == nil {
		err = c.await(ctx, made)
	}
	if err != nil {
		return fmt.Errorf("the controller can't make its machine: %w", err)
	}
	return nil
}

// A reply is a response as a tool reads it.
type reply struct {
	code   int
	status string // with the reason phrase, which has Proxmox VE's error
	data   json.RawMessage
}

// answer returns a reply as the demo shows it.
func (r reply) answer() answer {
	if r.code == http.StatusOK {
		return answer{Status: r.code, Outcome: "accepted"}
	}
	return answer{Status: r.code, Reason: "refused", Detail: strings.TrimPrefix(r.status, strconv.Itoa(r.code)+" ")}
}

// remove does what the Cluster API provider does in each round: it checks whether the VMID is in use, reads
// the machine without comparing anything, and deletes it.
func (c controller) remove(ctx context.Context) (reply, error) {
	machine := fmt.Sprintf("/nodes/pve1/qemu/%d", c.vmid)
	for _, path := range []string{fmt.Sprintf("/cluster/nextid?vmid=%d", c.vmid), machine + "/status/current", machine + "/config"} {
		if _, err := c.call(ctx, http.MethodGet, path, nil); err != nil {
			return reply{}, err
		}
	}
	return c.call(ctx, http.MethodDelete, machine+"?", nil)
}

func (c controller) call(ctx context.Context, method, path string, form url.Values) (reply, error) {
	req, err := http.NewRequestWithContext(ctx, method, c.url+"/api2/json"+path, strings.NewReader(form.Encode()))
	if err != nil {
		return reply{}, err
	}
	req.Header.Set("Authorization", "PVEAPIToken="+controllerID+"="+c.secret)
	if form != nil {
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	resp, err := c.client.Do(req)
	if err != nil {
		return reply{}, err
	}
	defer resp.Body.Close()
	var got struct{ Data json.RawMessage }
	if err := json.NewDecoder(io.LimitReader(resp.Body, 1<<20)).Decode(&got); err != nil {
		return reply{}, fmt.Errorf("%s %s: %s with an answer that can't be read: %w", method, path, resp.Status, err)
	}
	return reply{code: resp.StatusCode, status: resp.Status, data: got.Data}, nil
}

// await waits for the task in a reply, if any.
func (c controller) await(ctx context.Context, r reply) error {
	var upid string
	if r.code != http.StatusOK || json.Unmarshal(r.data, &upid) != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	for {
		got, err := c.call(ctx, http.MethodGet, "/nodes/pve1/tasks/"+url.PathEscape(upid)+"/status", nil)
		if err != nil {
			return err
		}
		var task struct{ Status string }
		if err := json.Unmarshal(got.data, &task); err != nil {
			return fmt.Errorf("task %s: %s: %w", upid, got.status, err)
		}
		if task.Status != "running" {
			return nil
		}
		if err := (clock.System{}).Wait(ctx, 20*time.Millisecond); err != nil {
			return fmt.Errorf("task %s does not end: %w", upid, err)
		}
	}
}
