//go:build slow || long

package config

import (
	"math"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
)

func TestLoadRejectsInvalidTracing(t *testing.T) {
	for name, x := range map[string]struct {
		tracing Tracing
		want    string
	}{
		"off":                      {Tracing{Sample: 1}, ""},
		"on this machine":          {Tracing{Endpoint: "http://127.0.0.1:4318", Sample: 1, HeadersFile: "h"}, ""},
		"elsewhere":                {Tracing{Endpoint: "http://collector:4318", Sample: 0.1}, ""},
		"with a path and secrets":  {Tracing{Endpoint: "https://example.org/otlp", HeadersFile: "h", CAFile: "c"}, ""},
		"nowhere to send to":       {Tracing{HeadersFile: "h"}, "tracing.endpoint"},
		"no URL":                   {Tracing{Endpoint: "127.0.0.1:4318"}, "tracing.endpoint"},
		"the port of gRPC":         {Tracing{Endpoint: "grpc://127.0.0.1:4317"}, "tracing.endpoint"},
		"a password in the URL":    {Tracing{Endpoint: "https://me:hush@example.org"}, "tracing.endpoint"},
		"a secret in the clear":    {Tracing{Endpoint: "http://collector:4318", HeadersFile: "h"}, "tracing.endpoint"},
		"authorities without TLS":  {Tracing{Endpoint: "http://127.0.0.1:4318", CAFile: "c"}, "tracing.ca_file"},
		"a percentage":             {Tracing{Endpoint: "http://127.0.0.1:4318", Sample: 10}, "tracing.sample"},
		"no number at all to read": {Tracing{Endpoint: "http://127.0.0.1:4318", Sample: math.NaN()}, "tracing.sample"},
	} {
		got, text := "", ""
		if bad := (&Config{Tracing: x.tracing}).checkTracing(); bad != nil {
			got, text = bad.key, bad.why+bad.hint
		}
		if got != x.want || strings.Contains(text, "hush") {
			t.Errorf("%s: got %q (%s), want %q", name, got, text, x.want)
		}
	}
}

func TestCollectorHeaders(t *testing.T) {
	read := func(text string) error {
		c := Config{Tracing: Tracing{Endpoint: "https://example.org", HeadersFile: writtest.File(t, "headers", text)}}
		conf, _, err := c.Collector()
		if got := conf.Headers.Get("Authorization"); err == nil && got != "Bearer hush: hush" {
			t.Errorf("got %q", got)
		}
		return err
	}
	if err := read("Authorization: Bearer hush: hush\r\n\r\nX-Scope-OrgID: lab\r\n"); err != nil {
		t.Error(err)
	}
	for _, wrong := range []string{"hush\n", "Authorization: Bearer x\nhush hush: 1\n", "a: hush\x01\n", "\n"} {
		err := read(wrong)
		if err == nil || strings.Contains(err.Error(), "hush") || !strings.Contains(err.Error(), "tracing.headers_file") {
			t.Errorf("%q: got %v", wrong, err)
		}
	}
}
