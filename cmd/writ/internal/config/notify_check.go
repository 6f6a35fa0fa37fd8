package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/notify"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/signedop"
)

var notifyTypes = []string{"webhook", "slack", "ntfy", "mail", "syslog", "http-json", "splunk"}

// checkNotify returns the first mistake in the list of recipients.
func (c *Config) checkNotify() *keyError {
	for i, n := range c.Notify {
		bad := cmp.Or(
			n.checkName(c.Notify[:i]),
			n.checkType(),
			n.checkDestination(),
			n.checkFraming(),
			n.checkClientCertificate(),
			n.checkSelection(),
		)
		if bad != nil {
			bad.key = fmt.Sprintf("notify[%d].%s", i, bad.key)
			return bad
		}
	}
	return nil
}

func (n Notify) checkName(earlier []Notify) *keyError {
	if err := signedop.CheckName(n.Name); err != nil {
		return &keyError{"name", err.Error(), "such as name: team"}
	}
	if slices.ContainsFunc(earlier, func(o Notify) bool { return o.Name == n.Name }) {
		return &keyError{"name", fmt.Sprintf("%q is used twice", n.Name), "give each a name of its own"}
	}
	return nil
}

func (n Notify) checkType() *keyError {
	if !slices.Contains(notifyTypes, n.Type) {
		return &keyError{"type", fmt.Sprintf("%q is unknown", n.Type), "one of " + strings.Join(notifyTypes, ", ")}
	}
	return nil
}

// checkDestination checks that the address and the secret suit the type.
func (n Notify) checkDestination() *keyError {
	if n.Type == "mail" {
		return n.checkMail()
	}

	hasAccount := n.Mail.Server != "" || n.Mail.User != "" || n.Mail.Helo != ""
	hasAddresses := n.Mail.From != "" || len(n.Mail.To) > 0
	switch {
	case hasAccount || hasAddresses:
		return &keyError{"mail", fmt.Sprintf("type %s sends no mail", n.Type), "leave it out, or say type: mail"}
	case n.URLFile == "":
		return &keyError{"url_file", "missing", "name a file that holds the address alone"}
	case n.Type == "webhook" && n.SecretFile == "":
		const hint = "make one: (printf whsec_; head -c 32 /dev/urandom | base64) >webhook.secret"
		return &keyError{"secret_file", "missing", hint}
	case n.Type == "splunk" && n.SecretFile == "":
		return &keyError{"secret_file", "missing", "name a file that holds the token of the HTTP Event Collector alone"}
	case n.Type == "syslog" && n.SecretFile != "":
		return &keyError{"secret_file", "syslog has no secret", "leave it out"}
	}
	return nil
}

func (n Notify) checkMail() *keyError {
	switch {
	case n.URLFile != "":
		return &keyError{"url_file", "mail has no address of this kind", "leave it out, and give mail.server"}
	case (n.Mail.User == "") != (n.SecretFile == ""):
		return &keyError{"secret_file", "mail.user and secret_file go together", "give both, or neither"}
	case len(n.Mail.To) == 0:
		return &keyError{"mail.to", "missing", "such as to: [ops@example.org]"}
	}
	return nil
}

func (n Notify) checkFraming() *keyError {
	switch {
	case n.Framing == "":
		return nil
	case n.Type != "syslog":
		return &keyError{"framing", "only syslog has this key", "leave it out"}
	case n.Framing != notify.Octets && n.Framing != notify.Lines:
		const hint = "octets, or lines for collectors that read line by line"
		return &keyError{"framing", fmt.Sprintf("%q is unknown", n.Framing), hint}
	}
	return nil
}

func (n Notify) checkClientCertificate() *keyError {
	switch {
	case n.CertFile+n.KeyFile != "" && !n.collects():
		return &keyError{"cert_file", "only collectors get a client certificate", "leave out cert_file and key_file"}
	case (n.CertFile == "") != (n.KeyFile == ""):
		return &keyError{"cert_file", "cert_file and key_file go together", "give both, or neither"}
	}
	return nil
}

// checkSelection checks the keys that select events.
func (n Notify) checkSelection() *keyError {
	if n.collects() && (len(n.Of) > 0 || len(n.People) > 0) {
		return &keyError{"of", fmt.Sprintf("type %s gets every event", n.Type), "leave out of and people"}
	}

	for _, kind := range n.Of {
		if !slices.Contains(notice.Kinds(), kind) {
			return &keyError{"of", fmt.Sprintf("%q is unknown", kind), "some of " + console.List(notice.Kinds())}
		}
	}
	return nil
}
