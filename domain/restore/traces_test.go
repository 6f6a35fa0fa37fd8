package restore_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/restore"
)

// tokens are the host's entries with their attachments, by their full names.
type tokens map[string]string

func (all tokens) Entries(context.Context) ([]string, error) {
	return slices.Sorted(maps.Keys(all)), nil
}

func (all tokens) Enter(_ context.Context, name string, data []byte) error {
	all["writ@pve!"+name] = string(data)
	return nil
}

func (all tokens) Attachment(_ context.Context, credential string) ([]byte, error) {
	return []byte(all[credential]), nil
}

func (all tokens) Forget(_ context.Context, credential string) error {
	delete(all, credential)
	return nil
}

func noIndex(context.Context) ([]restore.TraceRef, eventstore.Position, error) { return nil, 0, nil }

func TestRestoreRepeatsNewest500KeepsAndWarnsOfTheRest(t *testing.T) {
	const id = "0123456789abcdef"
	ctx, ledger, onHost := t.Context(), storetest.NewMemory(id), tokens{}
	traces, err := restore.NewTraces(ctx, ledger, onHost, nil, noIndex)
	if err != nil {
		t.Fatal(err)
	}
	var guests []restore.Guest
	for vmid := 100; vmid < 620; vmid++ {
		guests = append(guests, restore.Guest{Guest: op.Guest{Type: op.QEMU, VMID: vmid}})
		stream := bin.GuestStream(vmid)
		_, err := journal.NewAppender(ledger, stream).Append(ctx, stream, bin.TypeKept, func(uint64) ([]byte, error) { return []byte("{}"), nil })
		if vmid == 599 || vmid == 619 { // the second round must remove traces
			err = errors.Join(err, traces.Sync(ctx, true))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	lost, _ := onHost.Entries(ctx)
	since, err := restore.Compare(ctx, storetest.NewMemory(id), onHost, guests, lost)
	if err != nil || len(since.KeptSince) != 500 || since.KeptSince[0].VMID != 120 {
		t.Errorf("got %d keeps, %v; want those of guests 120-619", len(since.KeptSince), err)
	}
	if got := strings.Join(since.Warnings(), "\n"); !strings.Contains(got, "last 500 keeps") {
		t.Errorf("got the warnings %q, want the limit", got)
	}
}

func TestOnlyAcceptedTracesOfTheServiceUserAreRewritten(t *testing.T) {
	const own, foreign = "writ@pve!n-standing-1-r1-0123456789abcdef", "old@pve!n-standing-2-r1-0123456789abcdef"
	onHost, accepted := tokens{}, map[string]eventstore.Position{own: 1, foreign: 1, "writ@pve!attempt": 1}
	traces, err := restore.NewTraces(t.Context(), storetest.NewMemory("0123456789abcdef"), onHost, accepted, noIndex)
	if err != nil {
		t.Fatal(err)
	}
	traces.MaintainAccepted("writ@pve")
	if err := traces.Sync(t.Context(), true); err != nil || !maps.Equal(onHost, tokens{own: ""}) {
		t.Errorf("got %v, %v; want only %s", onHost, err, own)
	}
}
