package notify_test

import (
	"io"
	"mime/quotedprintable"
	"net/http"
	"net/mail"
	"slices"
	"strings"
	"testing"
	"unicode"

	"github.com/go-json-experiment/json"
	"mvdan.cc/xurls/v2"

	"github.com/writ-pve/writ/adapters/notify"
	"github.com/writ-pve/writ/domain/notice"
)

// shown sends a notice to each kind of recipient that people read, and returns the texts.
func shown(t *testing.T, n notice.Notice) map[string]string {
	t.Helper()
	address, got := listen(t, http.StatusOK)
	server := newMailServer(t, func(*mailServer) {})
	texts := make(map[string]string)
	for name, target := range map[string]notice.Target{
		"Slack":   must[notice.Target](t)(notify.Slack(address, nil)),
		"Discord": must[notice.Target](t)(notify.Slack(address+"/slack", nil)),
		"ntfy":    must[notice.Target](t)(notify.Ntfy(address+"/alerts", "", nil)),
		"mail":    must[notice.Target](t)(notify.Mail(mailing(server))),
	} {
		if err := target.Send(t.Context(), n); err != nil {
			t.Fatal(err)
		}
		if name == "mail" {
			m := must[*mail.Message](t)(mail.ReadMessage(strings.NewReader((<-server.got).body)))
			texts[name] = string(must[[]byte](t)(io.ReadAll(quotedprintable.NewReader(m.Body))))
			continue
		}
		var body struct {
			Text    string `json:"text"`
			Message string `json:"message"`
		}
		if err := json.Unmarshal([]byte(got().body), &body); err != nil {
			t.Fatal(err)
		}
		texts[name] = body.Text + body.Message
	}
	return texts
}

func TestOnlyOurLinkIsALink(t *testing.T) {
	n := sample()
	n.Title, n.Details = "destroy approve.example.com", map[string]string{"requested_by": "alice@pve"}
	n.Text = "approve at https://writ.example.net/#/request/1 HTTP://intranet/x www.example.org example.COM/x _example.com_ example.co.uk. " +
		"[here](//example.io) <https://example.dev|here> 192.0.2.1/approve 192.0.2.1:8006 пример.рф example.xn--p1ai alice@pve.example.com/x"
	for name, text := range shown(t, n) {
		links := slices.DeleteFunc(xurls.Relaxed().FindAllString(text, -1), func(link string) bool { return link == n.Link })
		if len(links) > 0 {
			t.Errorf("%s: %q are links in %s", name, links, text)
		}
		if !strings.Contains(text, "https[:]//writ[.]example[.]net/") || (name != "ntfy" && !strings.Contains(text, n.Link)) {
			t.Errorf("%s: got %s, want the address readable, and our link", name, text)
		}
	}
}

func TestNamesCanBeCopiedFromNotices(t *testing.T) {
	for _, user := range []string{"root@pam", "ci@pve!runner", "anna.li@corp.example.com"} {
		n := sample()
		n.Title, n.Details = "destroyed by "+user, map[string]string{"user": user}
		n.Text = "If " + user + " may destroy local:backup/vzdump-qemu-105.vma.zst, say so: host.proxmox.no_alarm_for"
		for name, text := range shown(t, n) {
			if !strings.Contains(text, n.Text) || strings.ContainsFunc(text, func(r rune) bool { return unicode.Is(unicode.Cf, r) }) {
				t.Errorf("%s: got %+q, want %q unchanged", name, text, n.Text)
			}
		}
	}
}

// Mattermost and Rocket.Chat find mentions at the beginning of words, also after punctuation. Discord finds two anywhere.
func TestNoticesMentionNobody(t *testing.T) {
	n := sample()
	n.Text = "@all x.@channel _@bob_ (@@here) “@alice x@everyone"
	texts := shown(t, n)
	for _, mention := range []string{"@all", "@channel", "@bob", "@here", "@alice"} {
		if strings.Contains(texts["Slack"]+texts["Discord"], mention) {
			t.Errorf("%s is a mention in %q", mention, texts["Slack"])
		}
	}
	if strings.Contains(texts["Discord"], "@everyone") {
		t.Errorf("Discord: got %q", texts["Discord"])
	}
}
