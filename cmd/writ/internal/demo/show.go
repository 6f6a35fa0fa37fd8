package demo

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/catalog"
	"github.com/writ-pve/writ/domain/op"
)

// A show prints the demo: text, in colour on a terminal, or a JSON object for each line.
type show struct {
	out    io.Writer
	asJSON bool
	colour bool
	number int       // of the scene
	start  time.Time // of the scene
	now    func() time.Time
}

func newShow(c *console.Console) *show {
	return &show{out: c.Out, asJSON: c.JSON, colour: console.IsColoured(c.Out), now: c.Now}
}

// Colours by purpose.
const (
	paintTitle   = "1"    // bold
	paintGood    = "32"   // green
	paintRefused = "33"   // yellow
	paintBad     = "1;31" // bold red
	paintDim     = "2"
	paintEvent   = "36" // cyan
)

func (s *show) paint(how, text string) string {
	if !s.colour {
		return text
	}
	return "\x1b[" + how + "m" + text + "\x1b[0m"
}

func (s *show) printf(format string, args ...any) {
	if !s.asJSON {
		fmt.Fprintf(s.out, format, args...)
	}
}

// object prints a JSON object, if JSON was requested.
func (s *show) object(kind string, members map[string]any) {
	if !s.asJSON {
		return
	}
	members["type"] = kind
	if s.number > 0 && kind != "summary" {
		members["scene"] = s.number
	}
	enc := json.NewEncoder(s.out)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(members) // maps of plain values
}

func (s *show) opening(w *world) {
	s.object("start", map[string]any{
		"cluster": w.server.URL, "service": w.base, "gateway": w.service.GatewayURL, "folder": w.dir, "audience": w.site.Audience(),
	})
	s.printf("%s\n\n", s.paint(paintTitle, "writ carries out signed orders for destructive operations, "+
		"each at most once, and can prove it."))
	s.printf("The cluster below exists only in memory, so the demo destroys nothing of yours. The\n")
	s.printf("service, its ledger on disk and the HTTP between them are real.\n\n")
	s.printf("  cluster  %s\n  service  %s\n  gateway  %s, "+
		"serves the cluster's API to tools and browsers\n  ledger   %s, records each step before the next begins\n",
		w.server.URL, w.base, w.service.GatewayURL, w.site.Ledger)
	s.printf("  policy   two of alice, bob and carol must sign; the requester doesn't count\n")
	s.printf("           VMs 200-299 wait in the recycle bin for 14 days; the others are destroyed at once\n")
}

func (s *show) scene(n int, sc scene) {
	s.number, s.start = n, s.now()
	s.object("scene", map[string]any{"title": sc.title, "story": sc.story})
	s.printf("\n%s\n%s\n\n", s.paint(paintTitle, fmt.Sprintf("%d. %s", n, sc.title)), indent(sc.story))
}

func indent(text string) string { return "   " + strings.ReplaceAll(text, "\n", "\n   ") }

// say prints what people or clients do.
func (s *show) say(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	s.object("action", map[string]any{"text": text})
	s.printf("   - %s\n", text)
}

// event prints an event of the ledger.
func (s *show) event(e op.Event) {
	h := op.HeaderOf(e)
	after := s.now().Sub(s.start).Round(10 * time.Millisecond)
	s.object("event", map[string]any{
		"event": e.Type(), "op_id": h.OpID, "attempt": h.Attempt, "at": h.At, "text": eventWords(e),
	})
	s.printf("     %s %s %s\n", s.paint(paintDim, fmt.Sprintf("%5.2fs", after.Seconds())),
		s.paint(paintEvent, fmt.Sprintf("%-13s", e.Type())), eventWords(e))
}

// answer prints the service's answer.
func (s *show) answer(to string, got answer) {
	s.object("answer", map[string]any{"to": to, "status": got.Status, "word": got.word(), "detail": got.Detail})
	how := paintGood
	if got.Status != http.StatusOK {
		how = paintRefused
	}
	s.printf("   %-24s %s\n", to, s.paint(how, fmt.Sprintf("%d %s", got.Status, got.word())))
	if got.Status != http.StatusOK {
		s.printf("%s\n", s.paint(paintDim, wrapped(console.ExactTimes(identifiers.ReplaceAllString(got.Detail, "")), 28, 94)))
	}
}

// identifiers matches the UUIDs in a message, and its closing list of identifiers that differ. They are too long for the demo.
var identifiers = regexp.MustCompile(` \(UUID [0-9a-f-]+\)|; expect\..*`)

func (s *show) claim(c claim) {
	s.object("claim", map[string]any{"claim": c.Text, "holds": c.Holds, "found": c.Found})
	switch {
	case !c.Holds:
		s.printf("   %s\n", s.paint(paintBad, "✗ NOT TRUE: "+c.Text+" (found: "+c.Found+")"))
	case c.isMain:
		s.printf("   %s %s\n", s.paint(paintGood, "✓"), c.Text)
	}
}

func (s *show) summary(w *world, checked, failed int) {
	s.object("summary", map[string]any{"ok": failed == 0, "claims": checked, "failed": failed, "rows": w.rows})
	if s.asJSON {
		return
	}

	s.printf("\n%s\n", s.paint(paintTitle, "What was asked, decided and done"))
	t := tabwriter.NewWriter(s.out, 0, 0, 2, ' ', 0)
	fmt.Fprint(t, "   \tASKED\tDECIDED\tDONE ON THE HOST\n")
	for _, r := range w.rows {
		fmt.Fprintf(t, "   %d\t%s\t%s\t%s\n", r.Scene, r.Asked, r.Decided, r.Done)
	}
	_ = t.Flush() // a failed write shows at the next print

	if failed > 0 {
		s.printf("\n%s\n", s.paint(paintBad, fmt.Sprintf("%d of %d checks FAILED. Do not trust this build; "+
			"please report it.", failed, checked)))
		return
	}
	s.printf("\n%s\n", s.paint(paintGood, fmt.Sprintf("All %d checks against the host's own record and the ledger passed.", checked)))
	s.printf("The ticks above show the main ones, and --json lists them all.\n")
	if w.Keep {
		return
	}

	s.printf("\nTry next:\n")
	s.printf("  writ demo --keep      the same demo, which then keeps running for you to try\n")
	s.printf("  writ pvesim --help    a simulated cluster, to take each step yourself as the README shows\n")
	s.printf("  writ setup --help     a first request on your own cluster\n")
	s.printf("In a clone of the repository, type go run ./cmd/writ instead of writ.\n")
}

// keeping explains how to use what keeps running.
func (s *show) keeping(w *world, p playground) {
	token := w.path("api-token")
	links := make(map[string]string)
	for _, l := range p.links {
		links[l.name] = l.link
	}
	s.object("keeping", map[string]any{
		"url": w.base, "page": p.page, "links": links, "gateway": w.service.GatewayURL, "token_file": token, "config": w.path("writ.yaml"),
		"cluster": w.server.URL, "folder": w.dir,
	})

	s.printf("\n%s\n\n", s.paint(paintTitle, "Everything keeps running until you press Ctrl-C."))
	if w.ComposeService != "" {
		s.keepingInContainer(w, p)
		return
	}

	s.printf("  folder   %s (removed at the end)\n", w.dir)
	s.printf("  service  %s, alice's token in api-token, API description at /openapi.json\n", w.base)
	s.printf("  gateway  %s, the cluster's API for tools: destructive calls wait for approval\n", w.service.GatewayURL)
	s.printf("  cluster  %s, its record of changes is at /sim/effects (curl --cacert ca.pem)\n\n", w.server.URL)

	s.waiting()
	if _, err := exec.LookPath("writ"); err != nil {
		if self, err := os.Executable(); err == nil {
			s.printf("  alias writ=%s\n", self) // such as after go run
		}
	}
	s.printf("  cd %s; export WRIT_URL=%s WRIT_TOKEN_FILE=api-token\n", w.dir, w.base)
	s.approving(p)

	s.printf("Or sign a writ yourself, without asking first:\n\n")
	s.printf("  writ sign --config writ.yaml --audience %s --qemu %d --requested-by alice \\\n", w.site.Audience(), p.spare)
	s.printf("      --role engineer --reason \"my first writ\" --key bob.key --out first.writ\n")
	s.printf("  writ cosign first.writ --key carol.key\n")
	s.printf("  writ inspect first.writ --policy policy.yaml\n")
	s.printf("  writ submit first.writ --wait 30s\n")
	s.printf("  writ submit first.writ      # again: nothing happens\n\n")

	s.webPage(p)
	s.printf("\n%s  %s\n", s.paint(paintTitle, "Start here, and click Remove yourself:"), w.service.GatewayURL)
}

// keepingInContainer explains how to use the running demo from outside its container.
func (s *show) keepingInContainer(w *world, p playground) {
	s.waiting()
	s.printf("  writ() { docker compose exec -w %s -e WRIT_URL=%s -e WRIT_TOKEN_FILE=api-token %s writ \"$@\"; }\n",
		w.dir, w.base, w.ComposeService)
	s.approving(p)
	s.webPage(p)
}

func (s *show) waiting() {
	s.printf("alice's script has removed VM 210 \"old-shop\". It waits in the recycle bin for bob and carol.\n")
	s.printf("Approve the removal in another terminal, undo it, and audit the record:\n\n")
}

func (s *show) approving(p playground) {
	s.printf("  writ approve %s --key bob.key\n", p.waits.Nonce[:8])
	s.printf("  writ approve %s --key carol.key\n", p.waits.Nonce[:8])
	s.printf("  writ keep old-shop\n")
	s.printf("  writ audit verify\n")
	s.printf("  writ audit why old-shop\n\n")
}

func (s *show) webPage(p playground) {
	s.printf("%s  %s\n\n", s.paint(paintTitle, "The web page:"), p.page)
	s.printf("To approve there, make a passkey on it, and confirm the number that it shows:\n\n")
	s.printf("  writ passkey confirm bob NUMBER --config writ.yaml\n\n")
	s.printf("Each of these links signs one browser in, until %s:\n\n", p.until.Local().Format("15:04 MST"))
	for _, l := range p.links {
		s.printf("  %-6s %s\n", l.name, l.link)
	}
}

// eventWords describes an event.
func eventWords(e op.Event) string {
	switch e := e.(type) {
	case *op.Started:
		names := make([]string, len(e.Signers))
		for i, s := range e.Signers {
			names[i] = s.Person
		}
		return fmt.Sprintf("signed by %s in the role %s", strings.Join(names, " and "), e.Role)
	case *op.Launching:
		return fmt.Sprintf("about to send %s %s, once", e.Request.Method, e.Request.Path)
	case *op.TaskRunning:
		return "the host started a task: " + e.UPID
	case *op.Succeeded:
		return fmt.Sprintf("task ended %s, and the host shows that the guest is gone", e.ExitStatus)
	case *op.Failed:
		return fmt.Sprintf("%s, effect %s: %s", e.Kind, e.Effect, e.Message)
	case *op.Voided:
		return "declined: " + e.Reason
	case *op.Fenced:
		row, _ := catalog.Lookup(op.TypeFenced)
		return catalog.Event{Row: row, Value: e}.Describe()
	case *op.FenceReleased:
		return "the fence is over: " + e.Reason
	}
	return ""
}

// wrapped wraps and indents text.
func wrapped(text string, margin, width int) string {
	var b strings.Builder
	room := 0
	for _, word := range strings.Fields(text) {
		if room < len(word)+1 {
			if b.Len() > 0 {
				b.WriteString("\n")
			}
			b.WriteString(strings.Repeat(" ", margin-1))
			room = width - margin + 1
		}
		b.WriteString(" " + word)
		room -= len(word) + 1
	}
	return b.String()
}
