package route

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/request"
)

// Headers that name the caller of the socket. Other listeners ignore them.
const (
	// PersonHeader names a person of the policy. Any other name is rejected.
	PersonHeader = "Writ-Person"
	// UserHeader is a login name. It only counts if the policy has a person of that name, or of that name in lower case.
	UserHeader = "Writ-User"
)

// BriefRead limits reads that only describe the caller, so that people soon learn of a ledger that is down.
const BriefRead = 3 * time.Second

type socketKey struct{}

// OnSocket marks the context of a connection to the socket. The file's permissions have authenticated its client.
func OnSocket(ctx context.Context) context.Context {
	return context.WithValue(ctx, socketKey{}, true)
}

func isOnSocket(ctx context.Context) bool { return ctx.Value(socketKey{}) != nil }

// socketCaller returns the administrator who calls through the socket. Administrators can edit the policy and the tokens, so
// they get every scope, and can act in any person's name.
func (a *Authenticator) socketCaller(r *http.Request) (Caller, *Problem) {
	c := Caller{Name: localCaller, Scopes: Scopes(), By: BySocket}
	named, user := r.Header.Get(PersonHeader), r.Header.Get(UserHeader)

	ctx := r.Context()
	if !isChange(r) {
		brief, cancel := context.WithTimeout(ctx, BriefRead)
		defer cancel()
		ctx = brief
	}
	people, err := a.cfg.People(ctx)
	if loginForm.MatchString(user) {
		c.login = user
	}

	switch {
	case err != nil && (named != "" || isChange(r)):
		return Caller{}, faultProblem(r.Context(), a.log, "read the people of the policy", err)
	case named != "" && !slices.Contains(people, named):
		return Caller{}, notAPerson(named, people)
	case named != "":
		c.Name, c.Owner, c.claims = named, named, !strings.EqualFold(named, user)
	case slices.Contains(people, user):
		c.Name, c.Owner = user, user
	case slices.Contains(people, strings.ToLower(user)):
		c.Name, c.Owner = strings.ToLower(user), strings.ToLower(user)
	default:
		c.nameless = notAPerson(user, people)
	}
	return c, nil
}

var loginForm = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.@\\-]{0,47}$`)

// KeeperName returns the name under which the caller keeps a guest or withdraws a request. An administrator who isn't a person of
// the policy is named by the login, in a form that no person or token can have.
func (c Caller) KeeperName() string {
	if c.login == "" || c.nameless == nil {
		return c.Name
	}
	return request.LocalName(c.login)
}

// RequesterName returns the name under which the caller makes a request. An administrator who acts in another person's name is
// named by the login, so that the record doesn't show two people where there was one.
func (c Caller) RequesterName() string {
	if !c.claims {
		return c.Name
	}
	return request.LocalName(cmp.Or(c.login, "unknown"))
}

func notAPerson(name string, people []string) *Problem {
	fix := "the policy has no people yet"
	if len(people) > 0 {
		fix = "say who you are with --as, one of: " + Clip(strings.Join(people, ", "))
	}
	return NewProblem(http.StatusForbidden, UnknownPerson, fmt.Sprintf("%q is not a person of the policy; %s", Clip(name), fix))
}

// CheckRequester rejects a caller of the socket who isn't a person in the policy. Otherwise they could approve their own
// request.
func (c Caller) CheckRequester() *Problem { return c.nameless }
