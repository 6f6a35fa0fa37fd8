package esdb

import (
	"errors"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
)

// A PasswordSource provides the present password of an account.
type PasswordSource interface {
	// ReadPassword is called after the database has rejected a call. It may be called concurrently.
	ReadPassword() (Secret, error)
}

// A login is sent with every call, over TLS only.
type login struct {
	user   string
	source PasswordSource // nil if the password can't change

	mu        sync.Mutex // guards the fields below
	password  Secret
	changedAt time.Time
}

func (l *login) currentPassword() Secret {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.password
}

// reload reads the password again. It reports whether that has just changed, so that a rejected call may have had the old one.
func (l *login) reload() (isNew bool) {
	if l == nil || l.source == nil {
		return false
	}

	l.mu.Lock()
	defer l.mu.Unlock()

	// A file that is being replaced may be unreadable for a moment. The next rejection reads it again.
	if password, err := l.source.ReadPassword(); err == nil && password != l.password {
		l.password = password
		l.changedAt = time.Now()
	}
	return time.Since(l.changedAt) < maxBackoff
}

// callErrorOf wraps a gRPC error, and reloads a password that the database has rejected.
func (t *target) callErrorOf(err error) error {
	err = callErrorOf(err)
	if call, ok := errors.AsType[*callError](err); ok && call.code == codes.Unauthenticated {
		call.hasNewPassword = t.login.reload()
	}
	return err
}
