//go:build slow || long

package config

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
)

func TestLoadValidatesServeURL(t *testing.T) {
	for url, says := range map[string]string{
		"https://writ.example.org":       "",
		"https://writ.example.org:7420":  "",
		"http://localhost:7420":          "",
		"http://localhost":               "",
		"https://writ.example.org/":      "write https://writ.example.org",
		"https://writ.example.org:443":   "write https://writ.example.org",
		"https://Writ.example.org":       "write https://writ.example.org",
		"https://writ.example.org/writ":  "write https://writ.example.org",
		"https://writ.example.org/#/":    "write https://writ.example.org",
		"https://alice@writ.example.org": "write https://writ.example.org",
		"https://wrït.example.org":       "xn--",
		"http://writ.example.org":        "use https",
		"http://192.168.1.5:7420":        "IP address",
		"https://192.168.1.5":            "IP address",
		"https://[fd00::5]:7420":         "IP address",
		"http://127.0.0.1:7420":          "use http://localhost",
		"https://127.1":                  "IP address",
		"writ.example.org":               "such as https://writ.example.org",
		"ftp://writ.example.org":         "such as https://writ.example.org",
		"https://:7420":                  "such as https://writ.example.org",
		"null":                           "such as https://writ.example.org",
	} {
		_, err := Load(writtest.File(t, "writ.yaml", writtest.Config+"serve: {url: '"+url+"'}\n"), nil)
		if (err == nil) != (says == "") ||
			(err != nil && (!strings.Contains(err.Error(), says) || !strings.Contains(err.Error(), "serve.url"))) {
			t.Errorf("%s: got %v, want an error of serve.url that says %q", url, err, says)
		}
	}
}

func TestAllowedOrigins(t *testing.T) {
	for text, says := range map[string]string{
		"tokens_file: t\nserve: {allow_origins: ['https://ops.example.org', 'http://10.0.0.5:3000']}\n":           "",
		"serve: {allow_origins: ['https://ops.example.org']}\n":                                                   "give tokens_file",
		"tokens_file: t\nserve: {allow_origins: ['*']}\n":                                                         "serve.allow_origins[0]",
		"tokens_file: t\nserve: {allow_origins: ['null']}\n":                                                      "serve.allow_origins[0]",
		"tokens_file: t\nserve: {allow_origins: ['https://a.example', 'https://a.example']}\n":                    "allowed already",
		"tokens_file: t\nserve: {url: 'https://writ.example.org', allow_origins: ['https://writ.example.org']}\n": "allowed already",
	} {
		_, err := Load(writtest.File(t, "writ.yaml", writtest.Config+text), nil)
		if (err == nil) != (says == "") || (err != nil && !strings.Contains(err.Error(), says)) {
			t.Errorf("%s: got %v, want an error that says %q", text, err, says)
		}
	}
}

func TestPageURL(t *testing.T) {
	for text, want := range map[string]string{
		"": "http://localhost:7420",
		"listen: '[::1]:80'\ntls: {cert_file: c, key_file: k}\n": "https://localhost:80",
		"serve: {url: 'https://writ.example.org'}\n":             "https://writ.example.org",
		"serve: {url: 'https://writ.example.org', web: false}\n": "serve.web is false, so there is no web page",
		"tokens_file: t\nlisten: 0.0.0.0:7420\n":                 "serve.url: missing: give the address at which people find the web page, such as https://writ.example.org",
	} {
		c, err := Load(writtest.File(t, "writ.yaml", writtest.Config+text), nil)
		must(t, err)
		got, err := c.PageURL()
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}
