//go:build slow || long

package installations

import (
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/clocktest"
)

// auditedQuarter plays what the questions of the auditors' guide ask about, and exports it. It returns a moment in the middle, and
// the request that carol has approved before she left.
func (w *world) auditedQuarter() (moment time.Time, carols string) {
	pass := func() { clocktest.Pass(70 * time.Second) }
	order := func(command, key string) string {
		a := w.execute(alice, command+" --reason unused")
		m := regexp.MustCompile(`nonce +(\w{8})`).FindStringSubmatch(a.text)
		if m == nil {
			w.T.Fatalf("writ %s: %s", command, a.text)
		}
		pass()
		w.mustRun("approve --yes --key", key, m[1])
		pass()
		return m[1]
	}
	w.mustRun("keygen --no-passphrase --person carol --out carol")
	w.mustRun("people add-key carol carol.pub --yes")
	w.mustRun("invite carol --no-passkey --approve-shell no --destroy-now yes --second-person no --void-clicks no")
	w.mustRun("gateway client add", tool, "--credential", toolToken, "--undo", "10m", "--yes", "--key", w.keys[alice])
	for _, form := range []string{"vmid=301&name=db-1", "vmid=302&name=web-11", "vmid=303&name=web-1"} {
		w.must(w.call(tool, http.MethodPost, "/nodes/pve1/qemu", form+"&scsi0="+storage+":1", nil))
	}
	pass()
	w.must(w.call(tool, http.MethodPut, "/nodes/pve1/qemu/301/config", "name=db-2", nil))
	order("request --qemu 301", "carol")
	moment = time.Now()
	pass()
	order("bin destroy --qemu 301", "carol")
	w.must(w.call(tool, http.MethodPost, "/nodes/pve1/qemu", "vmid=301&name=payroll", nil))
	order("request --qemu 302", w.keys[alice])
	w.mustRun("keep --qemu 302")
	pass()
	w.must(w.callAt(w.Host, clicker, http.MethodDelete, "/nodes/pve1/qemu/302", "", nil))
	carols = order("request --qemu 303", "carol")
	w.mustRun("freeze --reason drill")
	w.mustRun("freeze --reason incident")
	w.mustRun("people remove carol --yes")
	w.wantAnswer("audit export --out ledger.ndjson", "ledger.ndjson-changes", "")
	return moment, carols
}

// wantAnswer runs a command, whose output must match one pattern and not the other.
func (w *world) wantAnswer(command, want, not string) {
	w.T.Helper()
	a := w.execute(alice, command)
	if !a.ok() || !regexp.MustCompile(want).MatchString(a.text) || (not != "" && regexp.MustCompile(not).MatchString(a.text)) {
		w.T.Errorf("writ %s: want %q and not %q, got exit code %d and\n%s", command, want, not, a.code, a.text)
	}
}

func TestExportAnswersTheAuditorsQuestions(t *testing.T) {
	guide, err := os.ReadFile("../../../../docs/guides/auditors.md")
	commands := regexp.MustCompile("\\? \\| `writ ([^`]+)`").FindAllSubmatch(guide, -1)
	answers := [][2]string{
		{"carol"},
		{`(?s)operator.*destroy|destroy.*operator`},
		{"db-2", "web-1|free space"},
		{`^db-2 \(qemu 301\) was destroyed .*alice requested it, and carol approved it`, "payroll|doesn't show who"},
		{`^web-11 \(qemu 302\) was destroyed outside writ, without approval, by root@pam(?s:.*)kept by alice`},
		{`^1 destroy without approval, 1 skipped wait, 1 alarm`},
		{`carol approved .*web-1\b(?s:.*)carol approved .*db-2`, "alice approved"},
		{`(?is)frozen.*incident.*also in force.*alice: drill.*terraform`},
		{`not recorded .*carol was added`},
		{`terraform .*301/config.*db-2`, "carol"},
	}
	if err != nil || len(commands) != len(answers) {
		t.Fatalf("the guide has %d commands, want %d: %v", len(commands), len(answers), err)
	}
	inOwnProcess(t, 1, func(w *world) {
		moment, carols := w.auditedQuarter()
		const export = " --export ledger.ndjson"
		for i, m := range commands {
			w.wantAnswer(strings.ReplaceAll(string(m[1]), "TIME", moment.UTC().Format(time.RFC3339))+export, answers[i][0], answers[i][1])
		}
		w.wantAnswer("--json audit verify"+export, `"alarms":\{"count":1,`, "")
		page := w.read("q4/report.html")
		if !regexp.MustCompile(`(?s)"without-order".*"skipped-wait".*would have waited.*"new-key".*was gone by`).MatchString(page) ||
			regexp.MustCompile(`None in this report.*alarms`).MatchString(page) {
			w.T.Errorf("the report doesn't begin with the worst, or denies the alarm:\n%s", page[strings.Index(page, "<main>"):])
		}
		began := w.found(`\d{4}-\d\d-\d\dT\d\d:\d\d`, "--json ops --class guest-destroy --state succeeded")
		w.wantAnswer("audit report --out part --until "+began[len(began)-1]+"Z", "Warning: .*--until", "")
		w.wantAnswer("audit why "+carols+export, "approval of carol no longer counts", "")
		for _, source := range []string{"", export} {
			w.wantAnswer("audit why 301"+source, `^2 different guests.*\ndb-2.*destroyed.*\npayroll`, "")
			w.wantAnswer("changes --guest web-11"+source, "destroyed outside", `web-1\b`)
			for _, list := range []string{"ops", "changes"} {
				w.wantAnswer(list+" --guest web-1"+source, "web-1", "web-11|different guests")
				w.wantAnswer(list+" --guest db-1"+source, "guest-destroy.*db-2", "payroll")
				w.wantAnswer(list+" --guest payroll"+source, "", "db-2")
				w.wantAnswer(list+" --guest 301"+source, "2 different guests", "")
			}
		}
		w.write("ledger.ndjson-changes", strings.Replace(w.read("ledger.ndjson-changes"), "db-2", "db-3", 1))
		for _, command := range []string{"changes", "audit why 301"} {
			if a := w.execute(alice, command+export); a.code != console.ExitUnsound {
				w.T.Errorf("writ %s with an altered change: exit code %d: %s", command, a.code, a.text)
			}
		}
	})
}
