package ops

import (
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/route"
)

// guestsTimeout is the timeout for listing the guests.
const guestsTimeout = 15 * time.Second

// A Guest is a guest in the host's list, which is some seconds old.
type Guest struct {
	Type   string   `json:"type" enum:"qemu,lxc"`
	VMID   int      `json:"vmid"`
	Name   string   `json:"name"`
	Node   string   `json:"node"`
	State  string   `json:"state" enum:"running,paused,stopped,unknown" doc:"Lists report a paused guest as running. unknown: Proxmox VE doesn't know the state, for example because the node is offline."`
	Uptime int64    `json:"uptime,omitzero" doc:"The uptime of a running guest, in seconds."`
	Tags   []string `json:"tags" nullable:"false"`
}

// A GuestDetail is a guest as just read from the host.
type GuestDetail struct {
	Guest

	Identity string         `json:"identity,omitempty" doc:"The SMBIOS UUID, or the writ-id in the guest's notes. It distinguishes guests that had the same number. Omitted if the guest has neither."`
	Notes    string         `json:"notes,omitempty" doc:"The beginning of the guest's notes, which anyone with rights on the guest can write."`
	Cores    int            `json:"cores,omitzero"`
	Memory   int64          `json:"memory,omitzero" doc:"In bytes."`
	Disks    int            `json:"disks" doc:"The number of its own disks."`
	Size     *int64         `json:"size,omitempty" doc:"The provisioned size of all its own disks, in bytes. Omitted if unknown."`
	Traffic  []GuestTraffic `json:"traffic,omitzero" nullable:"false" doc:"Up to 60 days, oldest first. Days without data are skipped. Omitted if Proxmox VE has no statistics."`

	Created   time.Time `json:"created,omitzero" doc:"A clone has the time of its original. Omitted if unknown, such as for a container whose creation is no longer in its node's task list."`
	LastStart time.Time `json:"last_start,omitzero" doc:"Omitted if unknown, such as for a stopped guest whose start is no longer in its node's task list."`
}

// GuestTraffic is what a guest sent and received on one day.
type GuestTraffic struct {
	Day   time.Time `json:"day" doc:"When the day begins, in UTC."`
	Bytes int64     `json:"bytes"`
}

// A GuestList is all guests that the service may see.
type GuestList struct {
	Guests []Guest `json:"guests" nullable:"false" doc:"Sorted by number."`
}

type guestInput struct {
	VMID int `path:"vmid" minimum:"100" maximum:"999999999"`
}

type (
	guestOutput  struct{ Body GuestDetail }
	guestsOutput struct{ Body GuestList }
)

func (a *api) registerGuests() {
	if a.Guests == nil {
		return
	}

	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "list-guests", Path: "/v1/guests", Summary: "List the guests of the host",
		Description: "Use it to choose a guest. The list may be a few seconds old, and Proxmox VE reuses numbers.",
	}, GuestList{}, "The guests that the service may see.", map[int]string{
		503: "The host can't be reached.",
	}, route.ScopeRead, route.ScopeAgent),
		func(ctx context.Context, _ *struct{}) (*guestsOutput, error) {
			ctx, cancel := context.WithTimeout(ctx, guestsTimeout)
			defer cancel()

			guests, err := a.Guests(ctx)
			if err != nil {
				a.Log.Warn("can't list the guests", "err", err)
				return nil, route.NewProblem(
					http.StatusServiceUnavailable, route.Unavailable, "can't list the guests: "+route.Clip(err.Error()),
				)
			}
			return &guestsOutput{Body: GuestList{Guests: append([]Guest{}, guests...)}}, nil
		})

	if a.DescribeGuest == nil {
		return
	}
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "get-guest", Path: "/v1/guests/{vmid}", Summary: "Describe a guest",
		Description: "Reads the guest from Proxmox VE now. Members that can't be read are omitted.",
	}, GuestDetail{}, "The guest.", map[int]string{
		404: "The service sees no guest with this number.", 503: "The host can't be reached.",
	}, route.ScopeRead, route.ScopeAgent), func(ctx context.Context, in *guestInput) (*guestOutput, error) {
		ctx, cancel := context.WithTimeout(ctx, guestsTimeout)
		defer cancel()

		g, err := a.DescribeGuest(ctx, in.VMID)
		switch {
		case err != nil:
			a.Log.Warn("can't describe a guest", "vmid", in.VMID, "err", err)
			return nil, route.NewProblem(http.StatusServiceUnavailable, route.Unavailable, "can't read the guest: "+route.Clip(err.Error()))
		case g == nil:
			return nil, route.NewProblem(http.StatusNotFound, route.NotFound, "the service sees no guest with this number")
		}
		return &guestOutput{Body: *g}, nil
	})
}
