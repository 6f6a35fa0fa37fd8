package notify

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"strings"
	"time"

	"github.com/go-json-experiment/json"

	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/internal/text"
)

var errNoTopic = errors.New("give the address with one topic, such as https://ntfy.example.org/writ-alerts")

// Limits of the recipients, which refuse longer messages. Bytes are at least as many as characters.
const (
	// discordMost is Discord's limit in characters.
	discordMost = 2000
	// chatMost is how long Slack wants messages to be. Rocket.Chat and Mattermost allow more.
	chatMost = 4000
	// ntfyMost is just below the size at which ntfy turns a message into an attachment.
	ntfyMost = 4000
	// ntfyTitleMost is below ntfy's limit for a title, which leaves room for the message.
	ntfyTitleMost = 500
	// ntfyBodyMost is ntfy's limit for the whole request.
	ntfyBodyMost = 8192
)

// fitting returns the longest part of text that fits. It keeps both ends.
func fitting(message string, fits func(string) bool) string {
	// A tool's reason goes first. Its escapes could otherwise push writ's warnings out of the middle.
	if !fits(message) {
		message = notice.WithoutCallerReasons(message)
	}

	for most := len(message); most > 0 && !fits(message); {
		most = most * 9 / 10
		message = text.Shorten(message, most)
	}
	return message
}

type slack struct {
	poster *poster
	most   int // bytes of a message
}

// Slack sends notices to an incoming webhook of Slack or of a compatible chat: Mattermost,
// Rocket.Chat, or Discord with /slack at the end of the address. The address is the credential.
func Slack(address string, cas *x509.CertPool) (notice.Target, error) {
	p, err := newPoster(address, TLS{CAs: cas})
	if err != nil {
		return nil, err
	}
	if strings.HasSuffix(strings.TrimSuffix(p.address.Path, "/"), "/slack") {
		if strings.HasPrefix(p.address.Path, "/api/webhooks/") {
			p.waitUnit = time.Millisecond // this address gets version 6 of Discord's API, which counts in milliseconds
		}
		return &slack{poster: p, most: discordMost}, nil
	}
	return &slack{poster: p, most: chatMost}, nil
}

var escapeSlack = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

// plain returns a text of a notice without links and mentions.
func (s *slack) plain(n notice.Notice, text string) string {
	text = mention.ReplaceAllString(withoutLinks(n, text), "$0 ")
	if s.most == discordMost {
		text = discordMention.ReplaceAllString(text, "@ $1")
	}
	return escapeSlack.Replace(text)
}

func (s *slack) Send(ctx context.Context, n notice.Notice) error {
	title := "*" + s.plain(n, text.Shorten(n.Title, s.most/8)) + "*"
	link := ""
	if n.Link != "" {
		link = "\n<" + n.Link + ">"
	}
	message := func(text string) string {
		if text == "" {
			return title + link
		}
		return title + "\n" + s.plain(n, text) + link
	}
	text := fitting(n.Text, func(text string) bool { return len(message(text)) <= s.most })
	body, err := json.Marshal(map[string]string{"text": message(text)})
	if err != nil {
		return &notice.RefusedError{Why: "it can't be encoded as JSON: " + err.Error()}
	}
	return s.poster.post(ctx, string(body), map[string]string{"Content-Type": "application/json"})
}

type ntfy struct {
	poster *poster
	topic  string
	token  string
}

// Ntfy sends notices to a topic of an ntfy server, given as https://SERVER/TOPIC. The access
// token may be empty.
func Ntfy(address, token string, cas *x509.CertPool) (notice.Target, error) {
	p, err := newPoster(address, TLS{CAs: cas})
	if err != nil {
		return nil, err
	}
	topic := strings.Trim(p.address.Path, "/")
	if topic == "" || strings.Contains(topic, "/") {
		return nil, errNoTopic
	}
	p.address.Path = "/" // where ntfy takes JSON, which names the topic
	return &ntfy{poster: p, topic: topic, token: strings.TrimSpace(token)}, nil
}

// Priorities of ntfy.
const (
	ntfyUsual  = 3
	ntfyUrgent = 4
)

func (t *ntfy) Send(ctx context.Context, n notice.Notice) error {
	message := struct {
		Topic    string `json:"topic"`
		Title    string `json:"title"`
		Message  string `json:"message"`
		Priority int    `json:"priority"`
		Click    string `json:"click,omitempty"`
	}{Topic: t.topic, Title: text.Shorten(n.Title, ntfyTitleMost), Priority: ntfyUsual, Click: n.Link}
	if n.Urgent() {
		message.Priority = ntfyUrgent
	}

	var body []byte
	var err error
	fitting(cmp.Or(n.Text, n.Title), func(text string) bool { // ntfy would replace an empty message with "triggered"
		message.Message = withoutLinks(n, text)
		body, err = json.Marshal(message)
		fits := len(message.Message) <= ntfyMost && len(body) <= ntfyBodyMost
		return err != nil || fits
	})
	if err != nil {
		return &notice.RefusedError{Why: "it can't be encoded as JSON: " + err.Error()}
	}

	header := map[string]string{"Content-Type": "application/json"}
	if t.token != "" {
		header["Authorization"] = "Bearer " + t.token
	}
	return t.poster.post(ctx, string(body), header)
}
