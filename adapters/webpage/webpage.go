// Package webpage holds the files of the web page, and serves them under headers that let a
// browser run nothing else.
//
// The page is a single document. The current view is in the URL's fragment, which browsers never send to a server.
// Everything in static/ is served, index.html at / and all else below /assets/. A page
// gets no rights here: what it shows and does goes through the service's API.
//
// The scripts are plain ES modules without a build step. app.js explains how to make a view, and page.css holds every colour,
// size and distance. element() inserts every string as text, because names and reasons are untrusted. The scripts in static/order
// read, explain and encode what people sign, independently of package signedop, and tests compare the two.
package webpage

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"fmt"
	"io/fs"
	"net/http"
	"path"
	"strings"
	"time"
)

//go:embed static
var static embed.FS

// contentTypes maps file name extensions to content types. The system's own table isn't used: it differs between machines, and
// browsers don't run a script that has the wrong type.
var contentTypes = map[string]string{
	".html": "text/html; charset=utf-8", ".css": "text/css; charset=utf-8", ".js": "text/javascript; charset=utf-8",
	".json": "application/json", ".webmanifest": "application/manifest+json", ".txt": "text/plain; charset=utf-8",
	".svg": "image/svg+xml", ".png": "image/png", ".ico": "image/x-icon", ".woff2": "font/woff2",
}

// headers are sent with every file.
var headers = map[string]string{
	// The policy forbids external and inline content, and text that becomes markup or a script. It also forbids frames, because
	// users could be tricked into clicking a page that is hidden in another site's frame.
	"Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; font-src 'self'; " +
		"connect-src 'self'; manifest-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; " +
		"require-trusted-types-for 'script'; trusted-types 'none'",
	"X-Content-Type-Options":       "nosniff",
	"Referrer-Policy":              "no-referrer",
	"Cross-Origin-Opener-Policy":   "same-origin",
	"Cross-Origin-Resource-Policy": "same-origin",
	"Permissions-Policy": "publickey-credentials-get=(self), publickey-credentials-create=(self), " +
		"camera=(), display-capture=(), geolocation=(), microphone=(), payment=(), usb=()",
	// Browsers must revalidate it, so that people never sign with the page of an older version.
	"Cache-Control": "no-cache",
}

// Files returns a handler for each file, by its path.
func Files() (map[string]http.Handler, error) { return filesOf(static) }

// MarkSimulated changes the result of Files, so that every view says that the cluster is simulated.
func MarkSimulated(files map[string]http.Handler) {
	if index, ok := files["/"].(*file); ok {
		files["/"] = newFile(index.kind, bytes.Replace(index.content, []byte(`id="simulated" hidden`), []byte(`id="simulated"`), 1))
	}
}

func filesOf(from fs.FS) (map[string]http.Handler, error) {
	files := make(map[string]http.Handler)
	err := fs.WalkDir(from, "static", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}

		content, err := fs.ReadFile(from, name)
		if err != nil {
			return err
		}
		kind, known := contentTypes[path.Ext(name)]
		if !known {
			return fmt.Errorf("%s: what type is a file named so? Add it to contentTypes", name)
		}

		at := "/assets/" + strings.TrimPrefix(name, "static/")
		if name == "static/index.html" {
			at = "/"
		}
		files[at] = newFile(kind, content)
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("web page: %w", err)
	}
	return files, nil
}

type file struct {
	kind, tag string
	content   []byte
}

func newFile(kind string, content []byte) *file {
	sum := sha256.Sum256(content)
	return &file{kind: kind, tag: `"` + hex.EncodeToString(sum[:16]) + `"`, content: content}
}

// ServeHTTP implements http.Handler.
func (f *file) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	for name, value := range headers {
		h.Set(name, value)
	}
	h.Set("ETag", f.tag)
	h.Set("Content-Type", f.kind)
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(f.content))
}
