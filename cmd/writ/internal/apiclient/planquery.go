package apiclient

import (
	"net/url"
	"strconv"

	"github.com/writ-pve/writ/domain/op"
)

// PlanQuery returns an intent as GET /v1/plan takes it.
func PlanQuery(in op.Intent) url.Values {
	q := url.Values{}
	set := func(name, value string) {
		if value != "" {
			q.Set(name, value)
		}
	}

	set("class", string(in.Class))
	if guest := in.Target.Guest; guest != nil {
		set("type", string(guest.Type))
		if guest.VMID != 0 {
			set("vmid", strconv.Itoa(guest.VMID))
		}
	}
	set("node", in.Target.Node)
	set("volume", in.Target.Volume)
	set("disk", in.Target.Disk)
	if pool := in.Target.Pool; pool != nil {
		set("pool_kind", string(pool.Kind))
		set("pool_name", pool.Name)
		set("pool_volume_group", pool.VolumeGroup)
	}

	for _, p := range in.Params.Fields() {
		switch at := p.At.(type) {
		case *string:
			set(p.Name, *at)
		case **bool:
			if *at != nil {
				set(p.Name, strconv.FormatBool(**at))
			}
		case **int:
			if *at != nil {
				set(p.Name, strconv.Itoa(**at))
			}
		}
	}
	return q
}
