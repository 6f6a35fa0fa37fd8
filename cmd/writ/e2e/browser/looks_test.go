//go:build slow || long

package browser

import (
	"flag"
	"os"
	"path/filepath"
	"strings"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

// picturesKept is where failed tests leave their pictures. Git ignores the folder.
const picturesKept = "../../../../.cache/pictures"

var keepsLooks = flag.Bool("looks", false, "also keep pictures of the pages that pass, in .cache/pictures")

var themes = []string{"light", "dark"}

// looks checks what must be true of every page: it fits a screen of 320 px, no control covers another, its
// texts can be read in both themes, and the keyboard reaches everything.
func (p *person) looks(name string) {
	p.t.Helper()
	p.settles()
	p.resizes(emulation.SetDeviceMetricsOverrideParams{Width: 320, Height: 700, DeviceScaleFactor: 1, Mobile: true})
	if wide := get[int](p, `document.documentElement.scrollWidth`); wide > 320 {
		p.t.Errorf("%s scrolls sideways at 320 px: %d px, because of %s",
			name, wide, get[string](p,
				`[...document.querySelectorAll('body *')].findLast(e => e.getBoundingClientRect().right > 321)?.outerHTML.slice(0, 200)`))
	}
	p.canTapEverything(name)
	_, err := chromedp.Call(p.ctx, emulation.ClearDeviceMetricsOverride, cdp.Empty{})
	p.must(err)
	for _, theme := range themes {
		p.prefers(theme)
		for _, text := range get[[]string](p, lowContrast) {
			p.t.Errorf("%s, %s: too little contrast: %s", name, theme, text)
		}
	}
	p.usesEverydayWords(name)
	p.seesNoMissingValue(name)
	p.prefers("light")
	if *keepsLooks || p.t.Failed() {
		p.pictures(name)
	}
	p.reachesAll(name)
}

// pictures keeps the page as it is, on a screen and on a phone, in both themes.
func (p *person) pictures(name string) {
	p.t.Helper()
	p.must(os.MkdirAll(picturesKept, 0o755))
	yes := true
	for kind, as := range map[string]emulation.SetDeviceMetricsOverrideParams{
		"screen": {Width: 1280, Height: 900, DeviceScaleFactor: 1}, "phone": {Width: 390, Height: 844, DeviceScaleFactor: 1, Mobile: true},
	} {
		p.resizes(as)
		for _, theme := range themes {
			p.prefers(theme)
			png, err := chromedp.Call(p.ctx, page.CaptureScreenshot,
				page.CaptureScreenshotParams{CaptureBeyondViewport: &yes, OptimizeForSpeed: &yes})
			p.must(err)
			p.must(os.WriteFile(filepath.Join(picturesKept, strings.ReplaceAll(p.t.Name()+"-"+name+"-"+kind+"-"+theme+".png", "/", "-")),
				png.Data, 0o600))
		}
	}
	p.prefers("light")
	_, err := chromedp.Call(p.ctx, emulation.ClearDeviceMetricsOverride, cdp.Empty{})
	p.must(err)
}

// keepsPhonePicture keeps what is on the screen, if the flag -looks asks for pictures.
func (p *person) keepsPhonePicture(name string) {
	p.t.Helper()
	if !*keepsLooks {
		return
	}

	png, err := chromedp.Call(p.ctx, page.CaptureScreenshot, page.CaptureScreenshotParams{})
	p.must(err)
	p.must(os.MkdirAll(picturesKept, 0o755))
	p.must(os.WriteFile(filepath.Join(picturesKept, "screen-"+name+".png"), png.Data, 0o600))
}

func (p *person) resizes(to emulation.SetDeviceMetricsOverrideParams) {
	p.t.Helper()
	_, err := chromedp.Call(p.ctx, emulation.SetDeviceMetricsOverride, to)
	p.must(err)
}

func (p *person) prefers(theme string) {
	p.t.Helper()
	_, err := chromedp.Call(p.ctx, emulation.SetEmulatedMedia,
		emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: theme}}})
	p.must(err)
}

// reachesAll presses Tab until everything that can be used had the focus. The sticky button must not cover it.
func (p *person) reachesAll(name string) {
	p.t.Helper()
	want := get[int](p, `(() => {
		const group = new Set()
		window.toReach = [...document.querySelectorAll('a[href], button, input, select, summary')].filter(e => {
			if (e.disabled || !e.getClientRects().length || !e.checkVisibility({visibilityProperty: true})) return false
			if (e.type !== 'radio') return true
			return !group.has(e.name) && group.add(e.name) // the arrow keys choose within a group
		})
		window.focusedBefore = document.activeElement
		document.activeElement.blur()
		return toReach.length
	})()`)
	for range 4*want + 5 { // a date has four stops
		p.do("press Tab", chromedp.KeyEvent(kb.Tab))
		if get[bool](p, `(() => {
			const e = document.activeElement, r = e.getBoundingClientRect(), top = document.elementFromPoint(r.x + r.width / 2, r.y + Math.min(r.height / 2, 20))
			if (top && !e.contains(top) && !top.contains(e) && top.closest('.decide')) (window.covered ??= []).push(e.innerText)
			toReach = toReach.filter(x => x !== e && !(x.type === 'radio' && x.name === e.name))
			return toReach.length === 0
		})()`) {
			break
		}
	}
	if missed := get[[]string](p, `toReach.map(e => e.outerHTML.slice(0, 120))`); len(missed) > 0 {
		p.t.Errorf("%s: the keyboard does not reach %q", name, missed)
	}
	if covered := get[[]string](p, `(window.covered ?? [])`); len(covered) > 0 {
		p.t.Errorf("%s: the focus is hidden behind the button on %q", name, covered)
	}
	get[bool](p, `(window.covered = undefined, document.activeElement.blur(), focusedBefore.focus?.({preventScroll: true}), true)`)
}

// lowContrast lists texts that miss WCAG AA: 4.5 to 1, or 3 to 1 if they are large.
const lowContrast = `(() => {
	const canvas = new OffscreenCanvas(1, 1).getContext('2d', {willReadFrequently: true})
	const rgba = colour => {
		canvas.clearRect(0, 0, 1, 1)
		canvas.fillStyle = colour
		canvas.fillRect(0, 0, 1, 1)
		const [r, g, b, a] = canvas.getImageData(0, 0, 1, 1).data
		return [r, g, b, a / 255]
	}
	const over = ([r, g, b, a], [R, G, B]) => [r * a + R * (1 - a), g * a + G * (1 - a), b * a + B * (1 - a), 1]
	const light = ([r, g, b]) => {
		const [x, y, z] = [r, g, b].map(c => (c /= 255) <= 0.04045 ? c / 12.92 : ((c + 0.055) / 1.055) ** 2.4)
		return 0.2126 * x + 0.7152 * y + 0.0722 * z
	}
	const behind = e => {
		if (!e) return [255, 255, 255, 1]
		const colour = rgba(getComputedStyle(e).backgroundColor)
		return colour[3] === 1 ? colour : over(colour, behind(e.parentElement))
	}
	const found = new Set(), texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT)
	while (texts.nextNode()) {
		const e = texts.currentNode.parentElement, style = getComputedStyle(e)
		if (!texts.currentNode.data.trim() || !e.getClientRects().length || e.disabled || e.closest('.unseen, [hidden], noscript, option')) continue
		const ground = behind(e)
		let opacity = 1
		for (let x = e; x; x = x.parentElement) opacity *= getComputedStyle(x).opacity
		const colour = rgba(style.color)
		const a = light(over([...colour.slice(0, 3), colour[3] * opacity], ground)), b = light(ground)
		const ratio = (Math.max(a, b) + 0.05) / (Math.min(a, b) + 0.05), size = parseFloat(style.fontSize)
		if (ratio < (size >= 24 || size >= 18.66 && style.fontWeight >= 700 ? 3 : 4.5)) found.add(ratio.toFixed(2) + ' ' + texts.currentNode.data.trim().slice(0, 60))
	}
	return [...found]
})()`
