package cluster_test

import (
	"bufio"
	"encoding/json"
	"net/http"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// recorded reads requests with the result of Proxmox VE's own parser (pve-http-server 6.0.5).
func recorded[T any](t *testing.T, file string) []T {
	t.Helper()
	f, err := os.Open("../testdata/reading/" + file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var all []T
	for lines := bufio.NewScanner(f); lines.Scan(); {
		var one T
		if err := json.Unmarshal(lines.Bytes(), &one); err != nil {
			t.Fatal(err)
		}
		all = append(all, one)
	}
	return all
}

func TestReadParameters(t *testing.T) {
	for _, rec := range recorded[struct {
		Method, Query, Body string
		Type                *string
		Params              map[string]any
		Refused             int
	}](t, "parameters.jsonl") {
		req := cluster.Request{Method: rec.Method, Query: rec.Query, Body: latin1(rec.Body), Header: http.Header{}}
		name := rec.Method + "?" + rec.Query
		if rec.Type != nil {
			req.Header.Set("Content-Type", *rec.Type)
			name += " " + *rec.Type
		}
		t.Run(name+" "+rec.Body, func(t *testing.T) {
			got, refusal, refused := cluster.ReadParameters(req)
			if refused != (rec.Refused != 0) || refusal.Status != rec.Refused {
				t.Fatalf("got status %d and %v, want %d", refusal.Status, got, rec.Refused)
			}
			if refused {
				return
			}
			have := map[string]any{}
			for name, v := range got {
				have[name] = plain(v)
			}
			for name, v := range rec.Params {
				if text, ok := v.(string); ok {
					rec.Params[name] = notText.ReplaceAllString(text, "\uFFFD")
				}
			}
			if !reflect.DeepEqual(have, rec.Params) {
				t.Errorf("got %q, want %q", have, rec.Params)
			}
		})
	}
}

// latin1 returns the bytes of a recorded body.
func latin1(s string) []byte {
	var b []byte
	for _, r := range s {
		b = append(b, byte(r))
	}
	return b
}

// notText matches replacement characters. Perl and Go write different numbers of them for invalid bytes.
var notText = regexp.MustCompile("\uFFFD+")

func plain(v cluster.Value) any {
	switch v.Form {
	case "null":
		return nil
	case "HASH":
		return map[string]any{}
	case "ARRAY":
		list := []any{}
		for _, text := range v.List {
			list = append(list, text)
		}
		return list
	}
	return v.Text
}

func TestReadAddress(t *testing.T) {
	for _, rec := range recorded[struct {
		Address, Format string
		Parts           []string
	}](t, "paths.jsonl") {
		path, _ := cluster.ReadAddress(rec.Address)
		format, rest, _ := cluster.SplitPath(path)
		parts := strings.FieldsFunc(rest, func(r rune) bool { return r == '/' })
		if format != rec.Format || strings.Join(parts, "\n") != strings.Join(rec.Parts, "\n") {
			t.Errorf("%s: got %q %q, want %q %q", rec.Address, format, parts, rec.Format, rec.Parts)
		}
	}
}
