package servicetest

import "net/http"

// HostHandler returns the cluster's API for a test that calls [World.Intercept]. It serves one request at a time.
func (w *World) HostHandler() http.Handler {
	w.busy, w.before = make(chan struct{}, 1), new(func(*http.Request))
	api := w.Sim.Handler()
	return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		w.busy <- struct{}{}
		defer func() { <-w.busy }()
		if before := *w.before; before != nil {
			before(r)
		}
		api.ServeHTTP(rw, r)
	})
}

// Intercept sets a function that runs before [World.HostHandler] serves a request. Nil removes it.
func (w *World) Intercept(before func(r *http.Request)) {
	w.busy <- struct{}{}
	defer func() { <-w.busy }()
	*w.before = before
}
