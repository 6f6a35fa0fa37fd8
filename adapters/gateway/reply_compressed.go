package gateway

import (
	"bytes"
	"compress/gzip"
	"net/http"
	"strconv"
	"strings"
)

// Compressed returns a writer for ReplyData or replyList that compresses the response if the client accepts that, as the host does.
func Compressed(w http.ResponseWriter, r *http.Request) http.ResponseWriter {
	for encoding := range strings.SplitSeq(r.Header.Get("Accept-Encoding"), ",") {
		if strings.TrimSpace(encoding) == "gzip" {
			return compressed{w}
		}
	}
	return w
}

// compressed expects the whole body in one Write.
type compressed struct{ http.ResponseWriter }

func (c compressed) Write(body []byte) (int, error) {
	var packed bytes.Buffer
	z, _ := gzip.NewWriterLevel(&packed, gzip.BestSpeed) // the level is valid
	_, _ = z.Write(body)                                 // to a buffer
	_ = z.Close()
	c.Header().Set("Content-Encoding", "gzip")
	c.Header().Set("Content-Length", strconv.Itoa(packed.Len()))
	_, err := c.ResponseWriter.Write(packed.Bytes())
	return len(body), err
}
