package inventory

import (
	"context"
	"fmt"
	"math"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/text"
)

// A GuestDescription describes a guest to people. Nothing is decided by it.
type GuestDescription struct {
	Seen  op.Observed // as configured, with status and uptime
	Tags  []string
	Notes string // shortened
	Cores int
	// Memory is in bytes, and so is Size, of the guest's own Disks. Size is nil if the
	// configuration doesn't state the size of each.
	Memory int64
	Disks  int
	Size   *int64
	// Traffic is nil if the host doesn't return it.
	Traffic []Traffic
	// Created and LastStart are zero if they are unknown. A clone has the creation time of its original.
	Created, LastStart time.Time
}

// maxNotes is how many bytes of a guest's notes are shown.
const maxNotes = 300

// Traffic is what a guest sent and received on one day, in UTC.
type Traffic struct {
	Day   time.Time
	Bytes int64
}

// DescribeGuest reads a guest with this number; found is false if there is none that the token
// may see.
func (cl *Cluster) DescribeGuest(ctx context.Context, vmid int) (d GuestDescription, found bool, err error) {
	p, found, err := cl.FindVMID(ctx, vmid)
	if err != nil || !found {
		return GuestDescription{}, false, err
	}
	at, err := cl.Locate(ctx, p.Node, p.Guest)
	if err != nil || !at.Found {
		return GuestDescription{}, false, err
	}

	d = GuestDescription{Seen: at.Config.Seen, Tags: at.Config.Tags, Disks: len(at.Config.Seen.Volumes)}
	if err := cl.ReadStatus(ctx, p.Guest, &d.Seen, true); err != nil {
		return GuestDescription{}, false, err
	}
	d.Notes = text.Shorten(strings.ToValidUTF8(at.Config.Option("description"), "\uFFFD"), maxNotes)

	var size int64
	sizes := at.Config.Sizes()
	known := true
	for _, v := range d.Seen.Volumes {
		size += sizes[v]
		known = known && sizes[v] > 0 // a mount point without a limit states 0
	}
	if known {
		d.Size = &size
	}

	path := api.GuestPath(d.Seen.Node, p.Guest)
	r, err := cl.Get(ctx, cl.At(d.Seen.Node), path+"/status/current")
	var status struct {
		CPUs   api.Number `json:"cpus"`
		Memory api.Number `json:"maxmem"`
	}
	if err == nil {
		err = r.Decode(&status)
	}
	if err != nil {
		return GuestDescription{}, false, fmt.Errorf("GET %s/status/current: %w", path, err)
	}
	d.Cores, d.Memory = int(status.CPUs), int64(status.Memory)

	if d.Traffic, err = cl.traffic(ctx, d.Seen.Node, path); err != nil {
		d.Traffic = nil // a guest can be described without it
	}

	if d.Seen.CTime == 0 || d.Seen.Status == "stopped" {
		d.Created, d.LastStart = cl.datesFromTasks(ctx, d.Seen.Node, vmid)
	}
	if d.Seen.CTime != 0 {
		d.Created = time.Unix(d.Seen.CTime, 0).UTC()
	}
	if d.Seen.Status != "stopped" {
		d.LastStart = time.Unix(time.Now().Unix()-d.Seen.Uptime, 0).UTC()
	}
	return d, true, nil
}

// datesFromTasks returns when a guest was created and last started, as far as its node's list of tasks shows that.
func (cl *Cluster) datesFromTasks(ctx context.Context, node string, vmid int) (created, started time.Time) {
	rows, err := cl.ListTasks(ctx, node, url.Values{"vmid": {api.FormatVMID(vmid)}, "limit": {fmt.Sprint(PageRows)}})
	if err != nil {
		return created, started // a guest can be described without them
	}

	// Tasks before a creation or destruction are of another guest with this number. After a migration, the guest may have
	// been started on another node.
	var since time.Time
	for _, row := range rows { // newest first
		u, err := api.ParseUPID(row.UPID)
		succeeded := row.Status == "OK" || strings.HasPrefix(row.Status, "WARNINGS")
		if err != nil || !succeeded {
			continue
		}

		at := time.Unix(int64(u.Start), 0).UTC()
		switch u.Type {
		case "qmstart", "vzstart":
			// Creating a guest can start it, and that task may end first.
			if started.IsZero() && !at.Before(since) {
				started = at
			}
		case "qmcreate", "vzcreate":
			if since.IsZero() {
				created, since = at, at
			}
		case "qmdestroy", "vzdestroy", "qmigrate", "vzmigrate":
			return created, started
		}
	}
	return created, started
}

// trafficDays is how far back traffic is shown.
const trafficDays = 60

// A trafficRow is an average over a step, in bytes per second. Values are missing where the host has none.
type trafficRow struct {
	Time int64    `json:"time"`
	In   *float64 `json:"netin"`
	Out  *float64 `json:"netout"`
}

// traffic sums up each of the last days. Guests whose data Proxmox VE 8 began to collect have one value a week for a year, so
// for them it returns a month (PVE/RRD.pm#create_rrd_data).
func (cl *Cluster) traffic(ctx context.Context, node, guestPath string) ([]Traffic, error) {
	rows, err := cl.trafficRows(ctx, node, guestPath, "year")
	if err == nil && len(rows) > 1 && rows[1].Time-rows[0].Time > 24*60*60 {
		rows, err = cl.trafficRows(ctx, node, guestPath, "month")
	}
	if err != nil {
		return nil, err
	}

	days := []Traffic{}
	for i, row := range rows {
		hasValues := row.In != nil && row.Out != nil
		endsStep := i > 0 && row.Time > rows[i-1].Time
		if !hasValues || !endsStep {
			continue
		}

		n := (*row.In + *row.Out) * float64(row.Time-rows[i-1].Time)
		if math.IsNaN(n) || n < 0 || n > math.MaxInt64/64 {
			return nil, fmt.Errorf("GET %s/rrddata: %g bytes are not possible", guestPath, n)
		}

		day := time.Unix(row.Time, 0).UTC().Truncate(24 * time.Hour)
		if len(days) == 0 || !days[len(days)-1].Day.Equal(day) {
			days = append(days, Traffic{Day: day})
		}
		days[len(days)-1].Bytes += int64(n)
	}

	if len(days) == 0 {
		return days, nil
	}
	first := days[len(days)-1].Day.AddDate(0, 0, 1-trafficDays)
	return slices.DeleteFunc(days, func(d Traffic) bool { return d.Day.Before(first) }), nil
}

func (cl *Cluster) trafficRows(ctx context.Context, node, guestPath, timeframe string) (rows []trafficRow, err error) {
	path := guestPath + "/rrddata?timeframe=" + timeframe
	r, err := cl.Get(ctx, cl.At(node), path)
	if err == nil {
		err = r.Decode(&rows)
	}
	if err != nil {
		return nil, fmt.Errorf("GET %s: %w", path, err)
	}
	return rows, nil
}
