package people

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/policychange"
	"github.com/writ-pve/writ/domain/gate"
)

// An enrolment registers a person's passkey, and then writes the policy with it.
type enrolment struct {
	*app

	conf    *config.Config
	service *apiclient.Client
	policy  policyDraft
	person  string
}

// ErrLater means that the person has not confirmed a passkey.
var ErrLater = errors.New("no passkey was confirmed")

// Where a link leads after the sign-in.
const (
	toPasskeys = "/you"
	toTerminal = "/terminal" // the same, but the page says to type the number where the link was shown
)

// newLink returns a link that signs the person in, and leads to their passkeys.
func (e enrolment) newLink(to string) (link string, err error) {
	page, err := e.conf.PageURL()
	if err != nil {
		return "", err
	}
	_, err = e.conf.AddLink(page, config.TokenEntry{Name: e.person, Created: e.Now().UTC()}, func(made string) error {
		link = made + to
		return nil
	})
	return link, err
}

// showLink shows a new link, for phones as a QR code.
func (e enrolment) showLink() error {
	link, err := e.newLink(toTerminal)
	if err != nil {
		return err
	}
	how := "Open this link in a browser on this machine."
	if config.HostOf(link) != "localhost" {
		how = "Scan the code with " + e.person + "'s phone, or open this link there."
		code, err := console.QRText(link, console.IsColoured(e.Err))
		if err != nil {
			return err
		}
		fmt.Fprint(e.Err, "\n", code)
	}
	e.Say("\n%s\nIt works once, for ten minutes:\n\n%s\n\n"+
		"Sign in there, and make a passkey. The page then shows a number.", how, link)
	return nil
}

// await shows a link, and waits until the number of the new passkey is typed.
func (e enrolment) await(ctx context.Context) error {
	if err := e.showLink(); err != nil {
		return err
	}

	for range 10 {
		typed, err := e.Ask(ctx, `Number on the page ("link" for a new link, "later" to stop)`, "")
		switch word := strings.ToLower(typed); {
		case err != nil:
			return err
		case word == "later":
			return ErrLater
		case word == "link":
			if err := e.showLink(); err != nil {
				return err
			}
		case word != "":
			var wrong *console.UsageError
			if err := e.confirm(ctx, typed); !errors.As(err, &wrong) {
				return err
			}
			e.Say("%v", wrong)
		}
	}
	return ErrLater
}

var numberForm = regexp.MustCompile(`^(\d{4})[ -]?(\d{4})$`)

// confirm adds the passkey with a number to the policy, and puts that in force. A wrong number is a UsageError.
func (e enrolment) confirm(ctx context.Context, typed string) error {
	parts := numberForm.FindStringSubmatch(strings.Join(strings.Fields(typed), " "))
	if parts == nil {
		return console.Usagef("%q is not the number on the page, which has eight digits", typed)
	}
	number := parts[1] + "-" + parts[2]
	_, err := e.policy.ConfirmPasskey(ctx, e.service, e.person, number)
	if p, ok := errors.AsType[*route.Problem](err); ok && p.Status == http.StatusNotFound {
		return console.Usagef("%s has no new passkey with the number %s: compare it with the page", e.person, typed)
	}
	if err == nil {
		e.Say("Confirmed the passkey of %s.", e.person)
	}
	return err
}

// HasPasskey reports whether a person has a passkey for the page at an address.
func HasPasskey(p gate.Person, page string) bool {
	return slices.ContainsFunc(p.Keys, func(k gate.Key) bool {
		key, valid := config.ParseKey(k)
		return valid && k.RevokedAt == "" && slices.Contains(key.Origins, page)
	})
}

// Enrol lets a person make a passkey, and puts a change of the policy in force with it. It may return ErrLater.
func Enrol(
	ctx context.Context, c *console.Console, conf *config.Config, service *apiclient.Client, change *policychange.Change, person string,
) error {
	return enrolment{&app{c}, conf, service, policyDraft{change}, person}.await(ctx)
}
