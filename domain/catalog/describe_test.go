package catalog_test

import (
	"testing"

	"github.com/writ-pve/writ/domain/catalog"
)

func TestDescribe(t *testing.T) {
	const (
		destroy = `{"class":"guest-destroy","target":{"node":"pve1","guest":{"type":"qemu","vmid":105}}}`
		ordered = `{"client":"tofu","nonce":"6f1c9a0e5d7b4c2f8a3e1d0c9b8a7f6e","intent":` + destroy
	)
	for _, tt := range []struct{ typ, data, want string }{
		{
			"RequestMade", `{"asked_by":"bot","requested_by":"alice","plan":` + destroy + `}`,
			"alice asks for guest-destroy of qemu 105 (node pve1), by way of bot",
		},
		{"RequestApproved", `{"person":"bob","handed_in_by":"desk"}`, "signed by bob; submitted by desk"},
		{"RequestWithdrawn", `{"by":"alice","reason":"no"}`, "ended by alice: no"},
		{"RequestWithdrawn", `{"reason":"the gate refuses it"}`, "can no longer run: the gate refuses it"},
		{"ClientOrdered", ordered + `}`, "tofu ordered guest-destroy of qemu 105 (node pve1): op 6f1c9a0e…"},
		{"ClientOrdered", ordered + `,"needless":true}`, "tofu ordered guest-destroy of qemu 105 (node pve1); there was nothing to do"},
		{"ClientSawGuests", `{"client":"tofu","guests":[{"vmid":1},{"vmid":2}]}`, "tofu saw guests 1, 2 for the first time"},
		{"NoticeSent", `{"recipient":"team","id":"op-9c0b-ended","kind":"op-failed"}`, "sent notice op-9c0b-ended (op-failed) to team"},
		{"NoticesRead", `{"recipient":"team","after":17}`, "team is up to date as of position 17"},
		{"OpRefusalsCounted", `{"by_reason":{"expired":3,"malformed":2}}`, "5 more refusals"},
	} {
		e, err := catalog.Decode(tt.typ, []byte(tt.data))
		if err != nil {
			t.Fatal(err)
		}
		if got := e.Describe(); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.typ, got, tt.want)
		}
	}
}
