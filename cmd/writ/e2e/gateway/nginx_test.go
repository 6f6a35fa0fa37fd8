//go:build slow || long

package gateway

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"mime/multipart"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/internal/porttest"
)

// startNginx runs the manual's configuration, with other addresses and certificates.
func startNginx(w *servicetest.World) (page, gateway string, trusting *http.Client) {
	t := w.T
	example, err := os.ReadFile("../../../../docs/examples/nginx.conf")
	sitetest.NoError(t, err)
	cert, key := writtest.Certificate(t)
	page, gateway = porttest.Free(t), porttest.Free(t)
	conf := strings.NewReplacer("listen 443", "listen "+page, "listen 8443", "listen "+gateway,
		"http://127.0.0.1:7420", w.Service.URL, "http://127.0.0.1:8007", w.Gateway,
		"/etc/ssl/writ/cert.pem", cert, "/etc/ssl/writ/key.pem", key).Replace(string(example))
	for _, module := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		conf += module + "_temp_path .;\n"
	}
	conf = fmt.Sprintf("daemon off; master_process off; pid pid; events {} http { access_log off;\n%s}", conf)
	nginx := exec.CommandContext(t.Context(), "/usr/sbin/nginx", "-p", t.TempDir(), "-e", "stderr", "-c", writtest.File(t, "nginx.conf", conf))
	nginx.Stderr = t.Output()
	sitetest.NoError(t, nginx.Start())
	t.Cleanup(func() { _ = nginx.Wait() })
	w.Until("nginx listens", func() bool {
		conn, err := net.Dial("tcp", gateway)
		return err == nil && conn.Close() == nil
	})
	authority, err := files.ReadCAs(cert)
	sitetest.NoError(t, err)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: authority}, ForceAttemptHTTP2: true}
	return "https://" + page, "https://" + gateway, &http.Client{Transport: transport}
}

func TestNginxExamplePassesRefusalsUploadsAndEvents(t *testing.T) {
	w := servicetest.NewWorld(t)
	page, gateway, trusting := startNginx(w)
	status := func(method, path, kind string, body io.Reader) string {
		r, err := http.NewRequestWithContext(t.Context(), method, gateway+"/api2/json/nodes/pve1"+path, body)
		sitetest.NoError(t, err)
		r.Header = http.Header{"Authorization": {"PVEAPIToken=terraform@pve!tf=secret"}, "Content-Type": {kind}}
		answer, err := trusting.Do(r)
		sitetest.NoError(t, err)
		return answer.Status
	}

	w.Sim.PowerGuest(911, true)
	status("GET", "/qemu/911/config", "", nil)
	if got := status("DELETE", "/qemu/911", "", nil); !strings.Contains(got, "running") {
		t.Errorf("got %q, want the refusal in the reason phrase", got)
	}

	var upload bytes.Buffer
	form := multipart.NewWriter(&upload)
	sitetest.NoError(t, form.WriteField("content", "iso"))
	_, err := form.CreateFormFile("filename", "a.iso")
	sitetest.NoError(t, err)
	upload.Write(make([]byte, 4<<20)) // nginx's default limit is 1 MiB
	sitetest.NoError(t, form.Close())
	if got := status("POST", "/storage/local/upload", form.FormDataContentType(), &upload); got != "200 OK" {
		t.Errorf("the upload got %q", got)
	}

	for e, err := range (&client.Client{URL: page, HTTP: trusting}).Events(t.Context(), client.EventQuery{After: "now"}) {
		if sitetest.NoError(t, err); e.CaughtUp {
			break
		}
	}
}
