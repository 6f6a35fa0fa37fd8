package api

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

// Mutation is a request that changes something, for one attempt.
type Mutation struct {
	Kind    MutationKind
	Scope   Scope
	Request op.Request
	Body    url.Values // the body; of a login only
}

// MutationKind is what a mutation does. There are no others.
type MutationKind uint8

const (
	ActOnTarget  MutationKind = iota + 1 // sends the announced request
	LogIn                                // logs a user in
	MakeToken                            // creates the attempt's token, or its tombstone
	GrantRight                           // grants one right to the attempt's token
	ExpireToken                          // expires the attempt's token for good
	Protect                              // protects the guest from being destroyed
	Unprotect                            // removes the protection that a fence has set
	RemoveToken                          // removes the tombstone of an attempt that can't be repeated
	Mark                                 // adds a mark to the guest's description
	ChangeDigest                         // changes the digest of the guest's configuration, and nothing that matters
	Abort                                // aborts the task with which another attempt shuts the guest down
	Unpin                                // removes a backup's temporary protection, or its line
)

// Scope is what an attempt is about. A mutation may name nothing else.
type Scope struct {
	User   string // of the service
	Token  string // name of the attempt's token, without the user
	Role   string // of the token; see RoleFor
	Rights []Right
	Form   *Form // of the class's request; nil without a class
	ByRoot bool  // only root@pam may send the request
	Node   string
	Guest  op.Guest // zero if the target is none
	Fenced string   // digest of the configuration after the fence's write
	Task   UPID     // to be aborted
	Backup string   // the path of the backup to be unpinned
}

// Form is what a request must look like: its exact method and path, all parameters of Must, any of May, and no others.
type Form struct {
	Method    string
	Path      string
	Must, May Params
}

// Right is a privilege on an object.
type Right struct{ Object, Privilege string }

// Propagate returns the host's parameter of that name. Only the use of networks and mappings applies below the object.
func (r Right) Propagate() string {
	if r.Privilege == "SDN.Use" || r.Privilege == "Mapping.Use" {
		return "1"
	}
	return "0"
}

const (
	ticketPath = "/access/ticket"
	ACLPath    = "/access/acl"
)

// TokenPath returns the path of the attempt's token.
func (s Scope) TokenPath() string { return TokensPath(s.User) + "/" + s.Token }

// FullToken returns the token's name with its user.
func (s Scope) FullToken() string { return s.User + "!" + s.Token }

// IsOwnShutdown reports whether a task shuts the guest down with the token of an attempt.
func (s Scope) IsOwnShutdown(task UPID) bool {
	user, token, _ := strings.Cut(task.User, "!")
	isOwn := user == s.User && AttemptTokenForm.MatchString(token)
	isShutdown := task.Type == "qmshutdown" || task.Type == "vzshutdown"
	onGuest := task.Node == s.Node && task.ID == FormatVMID(s.Guest.VMID)
	return isOwn && isShutdown && onGuest
}

// Path returns the path of the task in the API.
func (u UPID) Path() string { return "/nodes/" + u.Node + "/tasks/" + url.PathEscape(u.String()) }

func (s Scope) isEntry() bool { return s.User != "" && EntryTokenForm.MatchString(s.Token) }

// InRegister reports whether a token's name belongs to an attempt or an entry.
func InRegister(name string) bool {
	return AttemptTokenForm.MatchString(name) || EntryTokenForm.MatchString(name)
}

// RoleFor returns the role that has only this privilege. The configured role is the one for destroying guests.
func (s Scope) RoleFor(privilege string) string {
	if privilege == "VM.Allocate" {
		return s.Role
	}
	return s.Role + "-" + privilege
}

var (
	// DigestForm matches the digest of a guest's configuration.
	DigestForm = regexp.MustCompile(`^[0-9a-f]{40,64}$`)
	unixForm   = regexp.MustCompile(`^[1-9][0-9]{0,11}$`)
	// BooleanForm matches a boolean. The host doesn't accept true and false.
	BooleanForm = regexp.MustCompile(`^[01]$`)
	anyText     = regexp.MustCompile(`^[ -~]+$`)
	// AttemptTokenForm matches the name of an attempt's token.
	AttemptTokenForm = regexp.MustCompile(`^w-[0-9a-f]{40}-[1-9][0-9]{0,8}$`)
	// EntryTokenForm matches the name of a token that stands for a keep, a void, a late no, a freeze, a policy or a revocation.
	// It never gets rights.
	EntryTokenForm = regexp.MustCompile(`^[kn]-(?:guest-[1-9][0-9]{2,8}(?:-[0-9a-f]{16})?|(?:op|no|standing)-[0-9a-f]{32,}|standing|` +
		`policy(?:\.(?:key|person)\.[0-9a-f]{16})?|revocations\.caller\.[0-9a-f]{16})-r[0-9]{1,19}-[0-9a-f]{16}$`)
	anyNotes = regexp.MustCompile(`(?s).*`)
	// keptForm matches a text that ends in the line of a guest that was kept.
	keptForm = regexp.MustCompile(`(?s)\A.*Kept by writ \([0-9a-f]{8}\)\.\z`)
	// markForm matches a text that ends in a mark.
	markForm = regexp.MustCompile(`(?s)\A.*writ-id:[0-9a-f]{32}\z`)
)

// Check is the last check before a mutation leaves the process, independent of the code that made it. It must have
// exactly the form of its kind and be about its own subject. So a mistake elsewhere can't revive a token, give it
// rights on another guest, or remove a protection that isn't a fence's.
func (m Mutation) Check() error {
	if (m.Body != nil) != (m.Kind == LogIn) {
		return errors.New("it has a body, or lacks one")
	}

	s, path := m.Scope, GuestPath(m.Scope.Node, m.Scope.Guest)
	switch m.Kind {
	case ActOnTarget:
		if s.Form == nil {
			return errors.New("it belongs to no class")
		}
		return m.is(s.Form.Method, s.Form.Path, s.Form.Must, s.Form.May)
	case LogIn:
		if len(m.Body) != 2 || !slices.Equal(m.Body["username"], []string{s.User}) || len(m.Body["password"]) != 1 {
			return errors.New("its body is not that of a login")
		}
		return m.is(http.MethodPost, ticketPath, nil, nil)
	case MakeToken:
		if s.isEntry() {
			return m.is(http.MethodPost, s.TokenPath(), Params{
				"comment": anyText, "expire": Exactly("1"), "privsep": Exactly("1"),
			}, nil)
		}
		return m.ofAttempt(http.MethodPost, s.TokenPath(), Params{"comment": anyText, "expire": unixForm, "privsep": Exactly("1")})
	case GrantRight:
		return m.grantsNeededRight()
	case ExpireToken:
		return m.ofAttempt(http.MethodPut, s.TokenPath(), Params{"expire": Exactly("1")})
	case RemoveToken:
		if s.isEntry() {
			return m.is(http.MethodDelete, s.TokenPath(), nil, nil)
		}
		return m.ofAttempt(http.MethodDelete, s.TokenPath(), nil)
	case Mark:
		return m.is(http.MethodPut, path+"/config", Params{"digest": DigestForm, "description": markForm}, nil)
	case Protect:
		return m.is(http.MethodPut, path+"/config", Params{"digest": DigestForm, "protection": Exactly("1")}, nil)
	case ChangeDigest:
		return m.outdates(path)
	case Unprotect:
		return m.liftsOwn(path)
	case Unpin:
		return m.is(http.MethodPut, s.Backup, nil, Params{"protected": Exactly("0"), "notes": anyNotes})
	case Abort:
		if !s.IsOwnShutdown(s.Task) {
			return fmt.Errorf("%s is no attempt's shutdown of %s", Clip(s.Task.String()), path)
		}
		return m.is(http.MethodDelete, s.Task.Path(), nil, nil)
	}
	return fmt.Errorf("unknown kind %d", m.Kind)
}

// outdates allows a line in the notes, or another spelling of autostart that is off.
func (m Mutation) outdates(path string) error {
	for name, form := range (Params{"description": keptForm, "onboot": Exactly("0"), "delete": Exactly("onboot")}) {
		if m.is(http.MethodPut, path+"/config", Params{"digest": DigestForm, name: form}, nil) == nil {
			return nil
		}
	}
	return fmt.Errorf("%s %s does more than change the digest of %s", Clip(m.Request.Method), Clip(m.Request.Path), path)
}

// onWire returns the request and its body as they are sent. Notes go into the body: the host accepts only 8 KiB of
// header, and logs the query.
func (m Mutation) onWire() (op.Request, url.Values) {
	r := m.Request
	query, err := url.ParseQuery(r.Query)
	notes := "description" // of a guest
	if query.Has("notes") {
		notes = "notes" // of a backup
	}
	if err != nil || r.Method != http.MethodPut || !query.Has(notes) {
		return r, m.Body
	}
	body := url.Values{notes: query[notes]}
	query.Del(notes)
	r.Query = query.Encode()
	return r, body
}

// liftsOwn allows removing a protection only from the exact configuration that a fence has left.
func (m Mutation) liftsOwn(path string) error {
	if !DigestForm.MatchString(m.Scope.Fenced) {
		return errors.New("writ has not protected the guest")
	}
	own := Exactly(m.Scope.Fenced)
	if err := m.is(http.MethodPut, path+"/config", Params{"digest": own, "protection": Exactly("0")}, nil); err == nil {
		return nil
	}
	return m.is(http.MethodPut, path+"/config", Params{"digest": own, "delete": Exactly("protection")}, nil)
}

// Params are the parameters by name, each with the pattern of its only value.
type Params map[string]*regexp.Regexp

// Exactly returns a pattern for one value.
func Exactly(s string) *regexp.Regexp { return regexp.MustCompile(`\A` + regexp.QuoteMeta(s) + `\z`) }

// ofAttempt allows changes only to attempts' tokens.
func (m Mutation) ofAttempt(method, path string, must Params) error {
	if !AttemptTokenForm.MatchString(m.Scope.Token) || m.Scope.User == "" {
		return fmt.Errorf("%q is not the token of an attempt", Clip(m.Scope.FullToken()))
	}
	return m.is(method, path, must, nil)
}

// grantsNeededRight allows only the rights that the attempt's request needs.
func (m Mutation) grantsNeededRight() error {
	err := errors.New("the attempt needs no rights")
	for _, r := range m.Scope.Rights {
		grant := Params{
			"path":      Exactly(r.Object),
			"propagate": Exactly(r.Propagate()),
			"roles":     Exactly(m.Scope.RoleFor(r.Privilege)),
			"tokens":    Exactly(m.Scope.FullToken()),
		}
		if err = m.ofAttempt(http.MethodPut, ACLPath, grant); err == nil {
			return nil
		}
	}
	return err
}

// is compares method, path and query. All parameters in must are required, those in may are optional, and others are
// refused.
func (m Mutation) is(method, path string, must, may Params) error {
	if m.Request.Method != method || m.Request.Path != path {
		return fmt.Errorf("%s %s is not %s %s", Clip(m.Request.Method), Clip(m.Request.Path), method, path)
	}
	query, err := url.ParseQuery(m.Request.Query)
	if err != nil || query.Encode() != m.Request.Query {
		return fmt.Errorf("the query %q is not in its canonical form", Clip(m.Request.Query))
	}
	for name := range must {
		if !query.Has(name) {
			return fmt.Errorf("the query %q lacks %s", Clip(m.Request.Query), name)
		}
	}
	for name, values := range query {
		form := must[name]
		if form == nil {
			form = may[name]
		}
		if form == nil || len(values) != 1 || !form.MatchString(values[0]) {
			return fmt.Errorf("the parameter %s of the query %q does not belong there", Clip(name), Clip(m.Request.Query))
		}
	}
	return nil
}

// needsRoot reports whether only root@pam may send the request.
func (m *Mutation) needsRoot() bool {
	return m != nil && m.Kind == ActOnTarget && m.Scope.ByRoot
}

// NotSent returns the error for a request that wasn't sent. It doesn't wrap the cause, which is about another request.
func NotSent(m Mutation, cause error) error {
	return &RequestError{Method: m.Request.Method, Path: m.Request.Path, Err: errors.New(cause.Error())}
}
