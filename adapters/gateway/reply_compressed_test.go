package gateway_test

import (
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/writ-pve/writ/adapters/gateway"
	"github.com/writ-pve/writ/adapters/gateway/call"
)

func TestDataIsCompressedIfTheClientAcceptsIt(t *testing.T) {
	t.Parallel()
	for accepted, want := range map[string]string{"": "", "gzip;q=0": "", "deflate, gzip, br": "gzip"} {
		w, r := httptest.NewRecorder(), &http.Request{Header: http.Header{"Accept-Encoding": {accepted}}}
		gateway.ReplyData(gateway.Compressed(w, r), call.JSON, "text")
		var body io.Reader = w.Body
		var err error
		if want != "" {
			if body, err = gzip.NewReader(body); err != nil {
				t.Fatal(err)
			}
		}
		if text, _ := io.ReadAll(body); w.Header().Get("Content-Encoding") != want || string(text) != `{"data":"text"}` {
			t.Errorf("%q: got %q with the headers %v", accepted, text, w.Header())
		}
	}
}
