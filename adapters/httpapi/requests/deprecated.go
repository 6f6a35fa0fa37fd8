package requests

import "github.com/writ-pve/writ/adapters/httpapi/route"

// Register adds the routes.
//
// Deprecated: Use [RegisterWithStanding].
func Register(routes *route.Routes, desk Desk, engine Engine) {
	RegisterWithStanding(routes, desk, engine, nil)
}
