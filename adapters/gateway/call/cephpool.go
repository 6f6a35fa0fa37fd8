package call

import (
	"cmp"
	"maps"
	"net/http"
	"strings"
)

// createsCephPool judges a call as an edit if the pool exists. Ceph doesn't refuse the name, and the host then applies the call's
// numbers to that pool, or else its own defaults (pve-manager API2/Ceph/Pool.pm#createpool).
func createsCephPool(m matched) Verdict {
	name := m.Params.Get("name")
	if name == "" {
		return Verdict{Kind: Passes} // the host rejects it
	}
	if strings.Contains(name, "/") { // it becomes a part of a path
		return refuse("name: %q has a slash: choose a name without one", clip(name))
	}
	if m.Params.Has("erasure-coding") {
		name += "-metadata" // the numbers are for this replicated pool
	}

	edit := m.asEditOfCephPool(name)
	return m.depends(func(h Host) (Verdict, error) {
		old, err := h.AuditedSettings(edit.Path + "/status")
		switch {
		case err != nil && strings.Contains(err.Error(), "unrecognized pool"): // Ceph's words; the host has no other sign
			return Verdict{Kind: Passes}, nil
		case err != nil:
			return Verdict{}, err
		case edit.keepsCopies(old):
			return Verdict{Kind: Passes}, nil
		case m.Params.Has("erasure-coding"):
			return refuse("name: pool %s exists, and would keep fewer copies: choose another name, or edit that pool", clip(name)), nil
		}
		return edit.hostCall(), nil
	})
}

// asEditOfCephPool returns the edit that has the same effect on a pool's copies as a call that creates it again.
func (m matched) asEditOfCephPool(name string) matched {
	m.Method, m.Path = http.MethodPut, m.Path+"/"+name
	m.named = map[string]string{"node": m.named["node"], "name": name}

	m.Params = maps.Clone(m.Params)
	delete(m.Params, "add_storages") // an edit has no such parameter
	m.Params["size"] = []string{cmp.Or(m.Params.Get("size"), "3")}
	m.Params["min_size"] = []string{cmp.Or(m.Params.Get("min_size"), "2")}
	return m
}

// changesCephPool needs approval if the pool will keep or demand fewer copies. The page sends both numbers with every edit.
//
// Pools have no digest, so a change by others between the look and the call is overwritten.
func changesCephPool(m matched) Verdict {
	if !m.Params.Has("size") && !m.Params.Has("min_size") {
		return Verdict{Kind: Passes}
	}
	return m.depends(func(h Host) (Verdict, error) {
		old, err := h.AuditedSettings(m.Path + "/status")
		if err != nil {
			return Verdict{}, err
		}
		if m.keepsCopies(old) {
			return Verdict{Kind: Passes}, nil
		}
		return m.hostCall(), nil
	})
}

// keepsCopies reports whether a call provably lowers neither size nor min_size of a Ceph pool.
func (m matched) keepsCopies(old map[string]string) bool {
	readable := true
	number := func(text string) int {
		n, err := plainNumber(text)
		readable = readable && err == nil
		return n
	}
	oldSize, oldMin := number(old["size"]), number(old["min_size"])
	size, minSize := number(cmp.Or(m.Params.Get("size"), old["size"])), number(cmp.Or(m.Params.Get("min_size"), old["min_size"]))
	if size != oldSize && minSize == oldMin {
		// A new size resets min_size to Ceph's default, and the host skips values that look unchanged (pve-manager Ceph/Tools.pm#set_pool).
		minSize = size - size/2
	}
	return readable && size >= oldSize && minSize >= oldMin
}
