//go:build slow || long

package service_test

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"io"
	"io/fs"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/seal"
	"github.com/writ-pve/writ/projections/audit"
)

func TestBorrowedKeyIsAnnouncedAndSealed(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewSite(t)
		upTo := w.Collect()
		carol := w.Hook(config.Notify{Name: "carol", People: []string{"carol"}, Of: []notice.Kind{notice.OpFailed}})
		mailbox := w.Hook(config.Notify{Name: "compliance", Of: []notice.Kind{notice.Seal}})
		w.Start() // the recipients get what happens from here on
		sitetest.Stop(t, w.Service)

		// The key comes with a restart, and goes with a reload.
		honest, err := os.ReadFile(w.Conf.Policy.Path)
		if err != nil {
			t.Fatal(err)
		}
		file, err := config.ReadPolicy(w.Conf.Policy.Path)
		if err != nil {
			t.Fatal(err)
		}
		doc := file.Document
		doc.People["bob"] = gate.Person{Keys: append(doc.People["bob"].Keys, gate.Key{
			Key: "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl", Format: "ssh",
		})}
		forged, _ := op.Marshal(doc)
		write := func(policy []byte) {
			if err := os.WriteFile(w.Conf.Policy.Path, policy, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		write(forged)
		w.Service, err = service.Start(t.Context(),
			service.Options{Config: w.Conf, Log: slog.New(slog.DiscardHandler), Pace: w.Pace, SealEvery: 20 * time.Millisecond})
		if err != nil {
			t.Fatal(err)
		}
		w.Gateway = w.Service.GatewayURL
		<-w.Service.Ready()
		write(honest)
		if _, err := w.Service.ReloadPolicy(t.Context()); err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{"bob got a key", "was removed"} {
			if all := upTo(gate.TypeLoaded); all[len(all)-1].Kind != notice.PolicyEvent || !strings.Contains(all[len(all)-1].Message, want) {
				t.Errorf("the collector got %+v, want %q", all[len(all)-1], want)
			}
			if got := carol(want); !strings.Contains(got, `"policy.changed"`) {
				t.Errorf("carol got %s", got)
			}
		}

		w.Destroy("105")
		upTo(op.TypeSucceeded)
		exported, _ := json.Marshal(upTo(seal.TypeSealed))
		seals, _, err := seal.Find(strings.NewReader(string(exported) + mailbox("writ-seal")))
		if err != nil {
			t.Fatal(err)
		}
		r, err := audit.Verify(t.Context(), audit.NewStoreReader(w.Service.Store), audit.Options{Seals: seals})
		if err != nil || !r.Sound || r.Seals == nil || r.Seals.Matched == 0 || r.Seals.Matched > int(r.Counts.Seals) {
			t.Fatalf("got %v, %+v and findings %+v", err, r.Seals, r.Findings)
		}
		var newest seal.Sealed
		if head, err := w.Service.Store.Head(t.Context(), seal.Stream); err != nil ||
			op.Unmarshal(head.Data, &newest) != nil || len(newest.Changes) != 64 {
			t.Errorf("got %+v, %v; want the digest of the gateway's newest change", newest, err)
		}

		resp, err := http.Get(w.Service.URL + "/v1/audit/period?from=2020-01-01&vmid=105") //nolint:noctx // a test
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		body, _ := io.ReadAll(resp.Body)
		files, err := zip.NewReader(bytes.NewReader(body), int64(len(body)))
		if err != nil {
			t.Fatalf("%s: %v", body, err)
		}
		page, _ := fs.ReadFile(files, "report.html")
		const headline = "1 destructive operation, 0 approved by a second person, 1 with an unknown requester"
		for _, want := range []string{headline, "bob got a key", "Record of guest 105", "data:font/woff2", "--ink:", "from=2020-01-01"} {
			if !bytes.Contains(page, []byte(want)) || len(files.File) != 2 {
				t.Errorf("the downloaded report lacks %q, or its CSV", want)
			}
		}
	})
}

func TestGuestInRecycleBinIsAnnounced(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		w.Remove(105)
		sitetest.Stop(t, w.Service)
		await := w.Hook(config.Notify{Name: "hook"}) // a new recipient gets no earlier events, only the present state
		w.Start()
		await(string(notice.GuestRecycled))
	})
}
