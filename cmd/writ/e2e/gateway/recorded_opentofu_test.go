//go:build slow || long

package gateway

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
)

// A recorded request was sent by OpenTofu or Terraform with the bpg provider to Proxmox VE 9.2 or this gateway.
// Of the response, it has what the tool used.
type recorded struct {
	Run          string // what the user did
	Before       string // what others did before it
	Method, Path string
	Body         string
	Status       string
	Data         any
}

// The tool reads the log of a task that ends with warnings, and shows its lines with WARN.
func TestOpenTofuCreatesAndDestroysGuests(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		file, err := os.Open("testdata/tools/opentofu.jsonl")
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		w := servicetest.NewWorld(t)
		if err := w.Sim.AddVolume(pvesim.Volume{VolID: "local:vztmpl/bb_1.0_amd64.tar.gz", Node: "pve1", Size: 1 << 20}); err != nil {
			t.Fatal(err)
		}
		w.Sim.AddPool("p1", "")
		stickVolumes(w, "*vm-913-*")
		tasks := make(map[string]string) // by the recorded one
		for d := json.NewDecoder(file); d.More(); {
			var x recorded
			if err := d.Decode(&x); err != nil {
				t.Fatal(err)
			}
			if x.Before == "another user starts it" {
				w.Sim.PowerGuest(901, true)
			}
			for !playedBack(w, x, tasks) {
				if err := (clock.System{}).Wait(t.Context(), 10*time.Millisecond); err != nil {
					t.Fatal(err)
				}
			}
		}
		if n := countDestroyed(w); n != 4 {
			t.Errorf("%d guests destroyed, want 4", n)
		}
		wantEveryChange(w)
		w.WantSound()
	})
}

var (
	anyUPID  = regexp.MustCompile(`UPID:[^/"]+:`)
	taskType = regexp.MustCompile(`:[a-z]+:[0-9]+:`) // with the guest's number
	anyMAC   = regexp.MustCompile(`hwaddr=[^,]*`)
)

// playedBack sends a request and compares the response. It returns false if the task had ended in the
// recording, but hasn't yet.
func playedBack(w *servicetest.World, x recorded, tasks map[string]string) bool {
	w.T.Helper()
	path := anyUPID.ReplaceAllStringFunc(x.Path, func(upid string) string { return tasks[upid] })
	r, err := http.NewRequestWithContext(w.T.Context(), x.Method, w.Gateway+path, strings.NewReader(x.Body))
	if err != nil {
		w.T.Fatal(err)
	}
	r.Header.Set("Authorization", "PVEAPIToken=terraform@pve!tf=secret")
	if x.Body != "" {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	resp, err := writtest.Client.Do(r)
	if err != nil {
		w.T.Fatal(err)
	}
	defer resp.Body.Close()
	var got struct{ Data any }
	if err := json.NewDecoder(resp.Body).Decode(&got); err != nil || resp.Status != x.Status {
		w.T.Fatalf("%s: %s %s: got %s %v, %v, want %s", x.Run, x.Method, path, resp.Status, got.Data, err, x.Status)
	}
	switch want := x.Data.(type) {
	case string:
		upid, _ := got.Data.(string)
		if tasks[want] = upid; taskType.FindString(upid) != taskType.FindString(want) {
			w.T.Errorf("%s: %s %s: got the task %v, want one like %s", x.Run, x.Method, path, got.Data, want)
		}
		approveAll(w)
	case []any: // lines of a task's log
		log := fmt.Sprint(got.Data)
		for _, line := range want {
			if text := fmt.Sprint(line.(map[string]any)["t"]); !strings.Contains(log, text) {
				w.T.Errorf("%s: %s %s: got %s, want also %q", x.Run, x.Method, path, log, text)
			}
		}
	case map[string]any:
		data, _ := got.Data.(map[string]any)
		if isTask := strings.Contains(path, "/tasks/"); isTask && want["status"] == "running" {
			return true // it may be faster here
		} else if isTask && data["status"] == "running" {
			return false
		}
		for name, value := range want {
			if !reflect.DeepEqual(options(data[name]), options(value)) {
				w.T.Errorf("%s: %s %s: %s is %#v, want %#v", x.Run, x.Method, path, name, data[name], value)
			}
		}
	}
	return true
}

// options splits a list of options, whose order doesn't matter.
func options(value any) any {
	text, ok := value.(string)
	if !ok {
		return value
	}
	parts := strings.Split(anyMAC.ReplaceAllString(text, "hwaddr=*"), ",")
	slices.Sort(parts)
	return parts
}
