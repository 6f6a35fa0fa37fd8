//go:build slow || long

package gateway

import (
	"encoding/json"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/gateway"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
)

// A pageRequest was sent by Proxmox VE's own web page.
type pageRequest struct {
	Run                       string // what the user did
	Method, Path, Query, Body string
}

// refusedClicks are the clicks that the gateway refuses, with its answer.
var refusedClicks = map[string]string{
	"/nodes/pve1/termproxy": "a shell on a node can bypass writ: open it on the node itself. " +
		"To let people approve it, add the topic shell to the policy, by hand or with sudo writ setup",
}

// noCeph is how a host without Ceph answers the page.
const noCeph = "binary not installed: /usr/bin/ceph-mon\n"

// Reads return what the host returns. Clicks take effect at once or after an approval.
func TestPageReadsAsAtHostAndClicksTakeEffect(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		file, err := os.Open("testdata/tools/page.jsonl")
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		w := servicetest.NewWorld(t, "pve1", "pve2")
		alice := pageOf(w, "ui-alice")
		direct := alice
		direct.at = w.Host
		reads, clicks := 0, 0
		for d := json.NewDecoder(file); d.More(); {
			var x pageRequest
			if err := d.Decode(&x); err != nil {
				t.Fatal(err)
			}
			path := strings.TrimPrefix(strings.TrimPrefix(x.Path, "/api2/json"), "/api2/extjs")
			if path == "/access/ticket" || strings.Contains(path, "UPID") {
				continue // passwords and tasks of the recording
			}
			if x.Method == http.MethodGet {
				if m := guestInPath.FindStringSubmatch(path); m != nil {
					guestFor(w, m[1], m[2])
				}
				path += "?" + withBackup(w, x.Query)
				host, gateway := direct.call(x.Method, path, ""), alice.call(x.Method, path, "")
				if reads++; host.Success != gateway.Success || !slices.Equal(members(host.Data), members(gateway.Data)) {
					t.Errorf("%s: GET %s: got %s, and the host answers %s", x.Run, path, gateway.Body, host.Body)
				} else if host.Success == 0 && host.Message != noCeph {
					t.Errorf("%s: GET %s: the host answers %q", x.Run, path, host.Message)
				}
				continue
			}
			body := arrangeClick(w, path, x.Body)
			if x.Query != "" {
				path += "?" + x.Query
			}
			a := alice.call(x.Method, path, body)
			clicks++
			if want := refusedClicks[path]; (a.Success == 0 && (want == "" || a.Message != want+"\n")) || (a.Success == 1 && want != "") {
				t.Errorf("%s: %s %s %s: got %+v", x.Run, x.Method, path, body, a)
			}
			if _, err := gateway.ParseUPID(a.Text()); err == nil {
				for alice.row(a.Text())["endtime"] == nil {
					approveAll(w)
					if err := (clock.System{}).Wait(t.Context(), 5*time.Millisecond); err != nil {
						t.Fatal(err)
					}
				}
				if row := alice.row(a.Text()); row["status"] != "OK" {
					t.Errorf("%s: %s %s %s: the task is %v", x.Run, x.Method, path, body, row)
				}
			}
		}
		if reads < 100 || clicks < 30 {
			t.Errorf("%d reads and %d clicks were played back", reads, clicks)
		}
	})
}

// members returns the sorted names of all members in a response.
func members(data json.RawMessage) (names []string) {
	var rows []map[string]any
	if json.Unmarshal(data, &rows) != nil {
		var one map[string]any
		if json.Unmarshal(data, &one) != nil {
			return nil
		}
		rows = append(rows, one)
	}
	for _, row := range rows {
		for name := range row {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

var (
	guestInPath    = regexp.MustCompile(`/(qemu|lxc)/([0-9]+)`)
	guestsInBody   = regexp.MustCompile(`vms=([0-9]+)`)
	snapshotInBody = regexp.MustCompile(`snapname=([a-z]+)`)
	snapshotInPath = regexp.MustCompile(`/snapshot/([a-z]+)`)
	volumeInPath   = regexp.MustCompile(`/content/(.+)`)
	numberInVolume = regexp.MustCompile(`80[0-9]{2}`)
	backupInText   = regexp.MustCompile(`local%3Abackup%2Fvzdump-(qemu|lxc)-([0-9]+)-[^&]*`)
	digestInBody   = regexp.MustCompile(`&?digest=[0-9a-f]+`)
)

// guestFor returns the number of a guest, which it makes if there is none.
func guestFor(w *servicetest.World, kind, number string) int {
	w.T.Helper()
	vmid, err := strconv.Atoi(number)
	if err != nil {
		w.T.Fatal(err)
	}
	if _, there := w.Sim.Guest(vmid); !there {
		_, err := w.Sim.AddGuest(pvesim.Guest{Kind: pvesim.Kind(kind), VMID: vmid, Name: "ui-" + number, Disks: []string{"local-lvm:1"}})
		if err != nil {
			w.T.Fatal(err)
		}
	}
	if err := w.Sim.MoveGuest(vmid, "pve1"); err != nil { // the page has migrated it
		w.T.Fatal(err)
	}
	return vmid
}

// arrangeClick prepares the guests that a click needs, and returns the matching body.
func arrangeClick(w *servicetest.World, path, body string) string {
	w.T.Helper()
	if m := guestInPath.FindStringSubmatch(path); m != nil {
		vmid := guestFor(w, m[1], m[2])
		w.Sim.PowerGuest(vmid, (strings.Contains(path, "/status/") && !strings.HasSuffix(path, "/start")) ||
			strings.HasSuffix(path, "vncproxy"))
		if s := snapshotInPath.FindStringSubmatch(path); s != nil {
			w.Sim.AddSnapshot(vmid, s[1], "")
		} else if s := snapshotInBody.FindStringSubmatch(body); s != nil {
			w.Sim.DropSnapshot(vmid, s[1])
		}
	}
	if m := guestsInBody.FindStringSubmatch(body); m != nil {
		w.Sim.PowerGuest(guestFor(w, "qemu", m[1]), true)
	}
	if m := volumeInPath.FindStringSubmatch(path); m != nil {
		vmid, err := strconv.Atoi(numberInVolume.FindString(m[1]))
		if err == nil {
			content := "images"
			if strings.Contains(m[1], "backup/") {
				content = "backup"
			}
			err = w.Sim.AddVolume(pvesim.Volume{VolID: m[1], Node: "pve1", VMID: vmid, Size: 1 << 20, Content: content})
		}
		if err != nil {
			w.T.Fatal(err)
		}
	}
	return digestInBody.ReplaceAllString(withBackup(w, body), "")
}

// withBackup makes the backup that a query or body names, and returns the text with its new name.
func withBackup(w *servicetest.World, text string) string {
	w.T.Helper()
	if m := backupInText.FindStringSubmatch(text); m != nil {
		vmid := guestFor(w, m[1], m[2])
		w.Sim.PowerGuest(vmid, false)
		awaitTask(w, w.Host, w.Call(w.Host, "POST", "/nodes/pve1/vzdump", "storage=local&remove=0&mode=snapshot&vmid="+m[2]).Text())
		for _, v := range w.Sim.Volumes() {
			if v.Content == "backup" && v.VMID == vmid && v.Archive != nil {
				text = backupInText.ReplaceAllLiteralString(text, strings.NewReplacer(":", "%3A", "/", "%2F").Replace(v.VolID))
			}
		}
	}
	return text
}
