//go:build slow || long

package apiclient

import (
	"net/http"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
)

// A guest's name or VMID can look like an id.
func TestFindRequestNeverGuesses(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		c := &Client{HTTP: http.DefaultClient, Base: writtest.Answers(t, map[string]string{"/v1/requests": `{"requests":[
		{"nonce":"aaaaaaaa000000000000000000000000","state":"open","name":"deadbeef","target":{"guest":{"type":"qemu","vmid":10000001}}},
		{"nonce":"deadbeef000000000000000000000000","state":"open","name":"db","target":{"guest":{"type":"qemu","vmid":101}}},
		{"nonce":"bbbbbbbb000000000000000000000000","state":"expired","name":"aaaaaaaa","target":{"guest":{"type":"qemu","vmid":102}}}]}`})}
		for given, want := range map[string]string{
			"10000001": "aaaaaaaa", "aaaaaaaa": "aaaaaaaa", "deadbeef0": "deadbeef", "bbbbbbbb": "bbbbbbbb", "db": "deadbeef",
		} {
			if n, err := c.FindRequest(t.Context(), given); err != nil || !strings.HasPrefix(string(n), want) {
				t.Errorf("%s: got %s, %v, want %s", given, n, err, want)
			}
		}
		if n, err := c.FindRequest(t.Context(), "deadbeef"); err == nil {
			t.Errorf("an id and a guest's name: got %s, want an error", n)
		}
	})
}

func TestFindRequestSaysHowAGuestsRequestsDiffer(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		c := &Client{HTTP: http.DefaultClient, Base: writtest.Answers(t, map[string]string{"/v1/requests": `{"requests":[
		{"nonce":"aaaaaaaa000000000000000000000000","state":"open","standing":{},"target":{"guest":{"type":"qemu","vmid":421}}},
		{"nonce":"bbbbbbbb000000000000000000000000","state":"open","at_once":true,"target":{"guest":{"type":"qemu","vmid":421}}}]}`})}
		_, err := c.FindRequest(t.Context(), "421")
		if err == nil || !strings.Contains(err.Error(), "needs no approval), bbbbbbbb") || !strings.HasSuffix(err.Error(), "at once)") {
			t.Errorf("got %v, want a note on each request", err)
		}
	})
}

func TestGuestNamesTheRequestThatIncludesItsShutdown(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		c := &Client{HTTP: http.DefaultClient, Base: writtest.Answers(t, map[string]string{"/v1/requests": `{"requests":[
		{"nonce":"shutdown","state":"open","target":{"guest":{"type":"qemu","vmid":421}}},
		{"nonce":"restore","state":"open","after":"shutdown","target":{"guest":{"type":"qemu","vmid":421}}}]}`})}
		if n, err := c.FindRequest(t.Context(), "421"); n != "restore" {
			t.Errorf("got %q and error %v, want the restore", string(n), err)
		}
	})
}

func TestFindToDeclinePointsToKeepIfGuestHasNoOrder(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		c := &Client{HTTP: http.DefaultClient, Base: writtest.Answers(t, map[string]string{"/v1/requests": `{"requests":[]}`, "/v1/orders/declinable": `{"orders":[]}`})}
		if _, err := c.FindToDecline(t.Context(), "db-2", true); err == nil || !strings.Contains(err.Error(), "writ keep") {
			t.Errorf("got %v, want advice to use writ keep", err)
		}
	})
}
