//go:build slow || long

package browser

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/emulation"
)

// seesOnce checks how often a text is in the result of a keep.
func (p *person) seesOnce(text string) {
	p.t.Helper()
	p.sees(text)
	if result := get[string](p, `document.querySelector('main .result').innerText`); strings.Count(result, text) != 1 {
		p.t.Errorf("want %q once, got: %s", text, result)
	}
}

func (s *site) removesAll(by *person, vmids ...int) {
	s.T.Helper()
	for _, vmid := range vmids {
		s.removes(by, vmid, fmt.Sprint("ci-", vmid))
	}
}

func TestKeepAllDoesWhatItShows(t *testing.T) {
	s, alice, bob, _ := startBusySite(t)
	bob.holdsSmallPhone()

	s.part("it counts the caller's open requests, and names later arrivals", func(*testing.T) {
		s.removes(alice, 110, "web-110")
		s.removesAll(alice, 200, 201)
		bob.opensStale("bin", "alice removed 2 guests and asked to destroy web-110")
		bob.sees("web-110, by alice: waits for approval")
		bob.keepsPhonePicture("reach")
		s.removesAll(alice, 202)

		bob.taps("Keep all 3")
		bob.sees("3 guests were kept", "The request to destroy web-110 was declined", "also covered ci-202")
		bob.keepsPhonePicture("reached")
	})

	s.part("a result ends when its guest is removed again", func(*testing.T) {
		alice.asksWhy(200, "again")
		bob.sees("One guest can still be kept", "2 guests were kept")

		bob.open("/#/guest/200")
		bob.clicks("Keep it")
		bob.until("sees the result", `() => document.querySelector('main .result').innerText.includes('ci-200 was kept')`)
		alice.asksWhy(200, "and again")
		bob.sees("In the recycle bin until")
		bob.until("sees no result", `() => document.querySelector('main .result').hidden`)
	})

	// leaves taps Keep all, and leaves the view before the service has answered. `then` handles the calls after that.
	leaves := func(button, then string) {
		bob.meets(`if (path.startsWith('/v1/changes')) return real(path, options)
			if (options.method === 'POST' && location.hash === '#/bin') await new Promise(done => addEventListener('hashchange', done))
			` + then + `
			return real(path, options)`)
		bob.taps(button)
		bob.goes("#/people")
	}

	s.part("it finishes after the reader has left", func(*testing.T) {
		s.removesAll(alice, 203)
		bob.opensStale("bin", "Keep all 2")
		s.removesAll(alice, 204)
		leaves("Keep all 2", "")

		alice.open("/#/bin")
		alice.sees("The recycle bin is empty")
		alice.rests()
	})

	s.part("it says so in the next view if it couldn't finish", func(*testing.T) {
		s.removesAll(alice, 205, 206)
		bob.opensStale("bin", "Keep all 2")
		leaves("Keep all 2", `if (path === '/v1/bin') throw new TypeError('no network')`)

		bob.sees("Approves as")
		bob.seesInView("couldn’t check whether alice has removed more guests")
		bob.keepsPhonePicture("unfinished")
		bob.clicks("Dismiss")
		bob.seesNo("couldn’t check")
	})

	s.part("the headline doesn't count guests that are safe", func(*testing.T) {
		s.removesAll(alice, 207, 208)
		bob.open("/#/bin")
		bob.sees("Two guests can still be kept")
		bob.meets(`if (path.includes('at_once')) await new Promise(() => {}); return real(path, options)`) // the list stays old
		bob.taps("Keep all 2")
		bob.sees("2 of 2 guests are safe")
		bob.seesNo("can still be kept")
	})
}

func TestSameTroubleOfManyKeepsIsToldOnce(t *testing.T) {
	s, bob, _ := startAccident(t)
	bob.resizes(emulation.SetDeviceMetricsOverrideParams{Width: 320, Height: 640, DeviceScaleFactor: 1, Mobile: true})
	bob.open("/#/bin")
	bob.sees("Keep all 12")

	bob.meets(`if (options.method === 'POST') throw new TypeError('no network'); return real(path, options)`)
	bob.taps("Keep all 12")
	bob.seesOnce("Keep it again")
	bob.sees("The same goes for 11 more")
	bob.keepsPhonePicture("offline")
	bob.taps("Dismiss")
	bob.seesNo("Keep it again")

	bob.meetsNothing()
	s.failReads("/nodes/pve1/qemu/*/config")
	bob.taps("Keep all 12")
	bob.until("sees the result", `() => Boolean(document.querySelector('main .result button'))`)
	bob.seesOnce("still has the marks")
	bob.keepsPhonePicture("marks")
}
