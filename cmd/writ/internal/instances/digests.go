package instances

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/op"
)

// Every reader of the ledger sees these digests, and could test guesses against them. So they only cover secrets that writ has
// drawn at random. Instances of different versions compare them, so the lines must stay as they are.

// DigestOfTokens covers the callers of the HTTP interface, without their sign-in links.
func DigestOfTokens(tokens []route.Token, certificates []route.CertificateClient) op.Digest {
	var lines []string
	for _, t := range tokens {
		secret := t.SHA256
		if t.Created.IsZero() {
			secret = op.Digest{} // people have chosen it, so it may be weak
		}
		lines = append(lines, line("token", t.Name, secret.String(), sorted(t.Scopes), t.Owner, stamp(t.Created), stamp(t.Expires)))
	}
	for _, c := range certificates {
		lines = append(lines, line("certificate", c.Name, c.Subject, sorted(c.Scopes), c.Owner))
	}
	return digestOf(lines)
}

// DigestOfClients covers the gateway's clients, without the secrets that the host accepts.
func DigestOfClients(clients []config.GatewayClient) op.Digest {
	var lines []string
	for _, c := range clients {
		lines = append(lines, line(c.Name, c.Credential, c.SHA256.String(), stamp(c.Created)))
	}
	return digestOf(lines)
}

// DigestOfRecipients covers who gets which notices. It leaves out the files, because an address such as a topic of ntfy is a
// secret that people choose.
func DigestOfRecipients(recipients []config.Notify) op.Digest {
	var lines []string
	for _, n := range recipients {
		lines = append(lines, line(n.Name, n.Type, sorted(n.Of), sorted(n.People), sorted(n.Mail.To)))
	}
	return digestOf(lines)
}

// DigestOfSelf covers what no op may touch.
func DigestOfSelf(self config.Self) op.Digest {
	var lines []string
	for _, g := range self.Guests {
		lines = append(lines, fmt.Sprintf("guest %s/%d", g.Type, g.VMID))
	}
	for _, storage := range self.Storages {
		lines = append(lines, line("storage", storage))
	}
	return digestOf(lines)
}

func line(fields ...string) string { return fmt.Sprintf("%q", fields) }

func sorted[S ~string](words []S) string {
	return fmt.Sprintf("%q", slices.Compact(slices.Sorted(slices.Values(words))))
}

func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }

func digestOf(lines []string) op.Digest {
	slices.Sort(lines)
	return op.DigestOf([]byte(strings.Join(slices.Compact(lines), "\n")))
}
