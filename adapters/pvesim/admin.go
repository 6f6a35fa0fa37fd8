package pvesim

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// serveAdmin serves the simulator's own interface below /sim/ to demos and tests in other processes. It
// speaks JSON and needs no credentials. Users' scripts rely on its routes, members and statuses.
func (s *Sim) serveAdmin(w http.ResponseWriter, r *http.Request) {
	mux := http.NewServeMux()
	for route, handle := range map[string]http.HandlerFunc{
		"GET /sim/effects":  adminList(s.Effects),
		"GET /sim/requests": adminList(s.Requests),

		"GET /sim/guests":           adminList(s.Guests),
		"POST /sim/guests":          adminWrite(s.adminAddGuest),
		"POST /sim/guests/{vmid}":   adminChange(s.adminChangeGuest),
		"DELETE /sim/guests/{vmid}": adminFind(func(r *http.Request) bool { return s.DestroyGuest(vmidIn(r)) }),

		"POST /sim/guests/{vmid}/snapshots": adminChange(s.adminAddSnapshot),
		"DELETE /sim/guests/{vmid}/snapshots/{name}": adminFind(func(r *http.Request) bool {
			return s.DropSnapshot(vmidIn(r), r.PathValue("name"))
		}),
		"POST /sim/guests/{vmid}/replication":     adminWrite(s.adminReplicate),
		"POST /sim/guests/{vmid}/replication/run": adminFind(func(r *http.Request) bool { return s.RunReplication(vmidIn(r)) }),

		"GET /sim/faults":  adminList(s.cluster.Faults.States),
		"POST /sim/faults": adminWrite(s.adminInject),
		"POST /sim/faults/{id}/release": adminFind(func(r *http.Request) bool {
			return s.cluster.Faults.Change(r.PathValue("id"), (*cluster.InjectedFault).Release)
		}),
		"DELETE /sim/faults/{id}": adminFind(func(r *http.Request) bool {
			return s.cluster.Faults.Change(r.PathValue("id"), (*cluster.InjectedFault).Remove)
		}),

		"GET /sim/storages":         adminList(s.Storages),
		"POST /sim/storages":        adminChange(s.adminAddStorage),
		"DELETE /sim/storages/{id}": adminFind(func(r *http.Request) bool { s.RemoveStorage(r.PathValue("id")); return true }),
		"GET /sim/volumes":          adminList(s.Volumes),
		"POST /sim/volumes":         adminAdd(s.AddVolume),
		"DELETE /sim/volumes": adminFind(func(r *http.Request) bool {
			return s.DropVolume(r.FormValue("node"), r.FormValue("volid"))
		}),
		"POST /sim/backups": adminWrite(s.adminAddBackup),
		"GET /sim/disks":    adminList(s.Disks),
		"POST /sim/disks":   adminAdd(s.AddDisk),
		"DELETE /sim/disks": adminFind(func(r *http.Request) bool {
			return s.RemoveDisk(r.FormValue("node"), r.FormValue("devpath"))
		}),
		"GET /sim/diskpools":  adminList(s.DiskPools),
		"POST /sim/diskpools": adminAdd(s.AddDiskPool),

		"POST /sim/nodes/{node}":      adminChange(s.adminNode),
		"POST /sim/tasks/{upid}/kill": adminFind(func(r *http.Request) bool { return s.KillTask(r.PathValue("upid")) }),
		"DELETE /sim/tasks/{upid}":    adminFind(func(r *http.Request) bool { s.ForgetTask(r.PathValue("upid")); return true }),
		"POST /sim/locks":             adminWrite(s.adminLock),
		"DELETE /sim/locks/{id}":      adminFind(s.adminUnlock),

		"POST /sim/nodes/{node}/certificate": adminWrite(s.adminRenew),

		"POST /sim/upgrade": adminChange(s.adminUpgrade),
		"POST /sim/options": adminChange(s.adminSetOptions),

		"POST /sim/users":    adminChange(s.adminPassword),
		"POST /sim/tokens":   adminChange(s.adminExpireToken),
		"GET /sim/user.cfg":  func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, s.UserConfig()) },
		"POST /sim/user.cfg": adminChange(s.adminFillUserConfig),
	} {
		mux.HandleFunc(route, handle)
	}
	mux.ServeHTTP(w, r)
}

func writeJSON(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(v) // fails only if the client has hung up
}

// An adminError is an error with another status than 400.
type adminError struct {
	error
	status int
}

func notFound(format string, args ...any) error {
	return adminError{fmt.Errorf(format, args...), http.StatusNotFound}
}

// conflict returns nil for nil.
func conflict(err error) error {
	if err == nil {
		return nil
	}
	return adminError{err, http.StatusConflict}
}

func refuseAdmin(w http.ResponseWriter, err error) {
	refusal := adminError{status: http.StatusBadRequest}
	errors.As(err, &refusal)
	writeJSON(w, refusal.status, map[string]string{"error": err.Error()})
}

func adminList[T any](all func() []T) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, http.StatusOK, append([]T{}, all()...)) }
}

// adminWrite serves a call with a body. It answers 201 with what do has made, or 204 if that is nil.
func adminWrite[T any](do func(r *http.Request, in T) (made any, err error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var in T
		var made any
		dec := json.NewDecoder(http.MaxBytesReader(w, r.Body, 1<<20))
		dec.DisallowUnknownFields()
		err := dec.Decode(&in)
		if err == nil {
			made, err = do(r, in)
		}
		switch {
		case err != nil:
			refuseAdmin(w, err)
		case made == nil:
			w.WriteHeader(http.StatusNoContent)
		default:
			writeJSON(w, http.StatusCreated, made)
		}
	}
}

func adminChange[T any](do func(r *http.Request, in T) error) http.HandlerFunc {
	return adminWrite(func(r *http.Request, in T) (any, error) { return nil, do(r, in) })
}

func adminAdd[T any](add func(T) error) http.HandlerFunc {
	return adminChange(func(_ *http.Request, in T) error { return conflict(add(in)) })
}

// adminFind serves a call without a body.
func adminFind(do func(r *http.Request) (found bool)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if !do(r) {
			refuseAdmin(w, notFound("not found: %s", r.URL.RequestURI()))
			return
		}
		w.WriteHeader(http.StatusNoContent)
	}
}

// vmidIn returns the VMID in the path, or 0, which no guest has.
func vmidIn(r *http.Request) int {
	vmid, _ := strconv.Atoi(r.PathValue("vmid"))
	return vmid
}
