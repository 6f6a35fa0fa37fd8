//go:build slow || long

package browser

import (
	"bytes"
	"cmp"
	"flag"
	"image"
	"image/color"
	"image/png"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
)

var picturesDir = flag.String("pictures", "", "make the pictures of the README again, in this folder")

// TestReadmePictures makes them:
//
//	go test -tags slow ./cmd/writ/e2e/browser -run ReadmePictures -pictures "$PWD/docs/pictures"
func TestReadmePictures(t *testing.T) {
	if *picturesDir == "" {
		t.Skip("pictures: -pictures DIR")
	}
	s := startSiteWith(t, func(s *site) []string {
		password := writtest.File(t, "password", simcluster.AddServiceUser(s.Sim)+"\n")
		return []string{
			"WRIT_HOST_PROXMOX_USER=" + simcluster.ServiceUser,
			"WRIT_HOST_PROXMOX_PASSWORD_FILE=" + password, "WRIT_SERVE_PROXMOX_LISTEN=127.0.0.1:0",
		}
	}, emptyPolicy, "alice", "ben")
	s.addGuest(pvesim.Guest{
		Kind: pvesim.QEMU, VMID: 105, Name: "web-1", Disks: []string{"local-lvm:32", "local-lvm:200"}, MACs: []string{""},
	})
	s.Sim.AddUser("ben@pve", nodePassword)
	s.Sim.Grant("/", "ben@pve", "Administrator", true)
	alice := s.signsIn("alice")
	s.enforce(people(alice.enrols(), s.signsIn("ben").enrols()) + `roles:
  operator:
    holders: [alice, ben]
    quorum: 1
    max_lifetime: 7d
    allow: [{classes: [guest-destroy], on: {vmids: [100-199]}, undo: 14d}]
`)
	clickRemove(t, writtest.Client, s.Gateway, "ben", "105")

	alice.isOnAPhone()
	alice.open("/#/")
	alice.sees("Destroy web-1", "ben clicked Remove in Proxmox VE")
	alice.isPictured("now")
	alice.clicks("Destroy web-1")
	alice.sees("Lost for good", "Approve: destroy web-1", "Decline", "232 GiB", "In the recycle bin until")
	alice.isPictured("request")
	alice.clicks("Approve: destroy web-1")
	alice.sees("web-1 is in the recycle bin")
	alice.open("/#/bin")
	alice.sees("One guest can still be kept", "232 GiB", "Keep it")
	alice.isPictured("bin")
}

func TestReadmePicturesOfAnOp(t *testing.T) {
	if *picturesDir == "" {
		t.Skip("pictures: -pictures DIR")
	}
	s := startSiteWithTerminal(t, "alice")
	alice := s.signsIn("alice")
	s.Service.Engine.RunSignedJob(t.Context(), s.failsOnce(alice, "storage timed out"))
	alice.sees("web-3 was destroyed", "Attempt 2 took")

	alice.resizes(emulation.SetDeviceMetricsOverrideParams{Width: 1200, Height: 1028, DeviceScaleFactor: 1.5})
	alice.isPictured("op")
}

// isOnAPhone emulates a phone's screen.
func (p *person) isOnAPhone() {
	p.t.Helper()
	_, err := chromedp.Call(p.ctx, emulation.SetDeviceMetricsOverride,
		emulation.SetDeviceMetricsOverrideParams{Width: 390, Height: 844, DeviceScaleFactor: 2, Mobile: true})
	p.must(err)
}

// isPictured keeps a picture of the screen as it is, for the README.
func (p *person) isPictured(name string) {
	p.t.Helper()
	p.settles()
	text, err := chromedp.Run(p.ctx, chromedp.CaptureScreenshot())
	p.must(err)
	picture, err := png.Decode(bytes.NewReader(text))
	p.must(err)
	var small bytes.Buffer
	p.must((&png.Encoder{CompressionLevel: png.BestCompression}).Encode(&small, fewColours(picture)))
	if small.Len() > 150<<10 {
		p.t.Errorf("%s.png has %d bytes: too many for a README", name, small.Len())
	}
	p.must(os.WriteFile(filepath.Join(*picturesDir, name+".png"), small.Bytes(), 0o644))
}

// fewColours reduces a picture to its 256 most frequent colours, which takes a third of the space.
func fewColours(from image.Image) *image.Paletted {
	count := make(map[color.Color]int)
	bounds := from.Bounds()
	for y := bounds.Min.Y; y < bounds.Max.Y; y++ {
		for x := bounds.Min.X; x < bounds.Max.X; x++ {
			count[from.At(x, y)]++
		}
	}
	colours := slices.SortedFunc(maps.Keys(count), func(a, b color.Color) int { return cmp.Compare(count[b], count[a]) })
	to := image.NewPaletted(bounds, colours[:min(256, len(colours))])
	nearest := make(map[color.Color]uint8)
	for c := range count {
		nearest[c] = uint8(to.Palette.Index(c))
	}
	for y := bounds.Min.Y; y < bounds.Max.Y; y++ {
		for x := bounds.Min.X; x < bounds.Max.X; x++ {
			to.SetColorIndex(x, y, nearest[from.At(x, y)])
		}
	}
	return to
}
