package simcluster

import (
	"fmt"
	"net/http"
)

const frontPageText = `This cluster is simulated, and lacks the web interface of Proxmox VE.

To remove a guest, such as setup's test guest, use the terminal:

  writ request GUEST --reason 'a first try'

To click Remove on a simulated cluster, run writ demo --keep.
`

// frontPage answers the people whom setup sends to the web interface. All other paths go to the host.
func frontPage(host http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/" {
			host.ServeHTTP(w, r)
			return
		}

		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		fmt.Fprint(w, frontPageText)
	})
}
