package esdb

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/EventStore/EventStore-Client-Go/v4/protos/shared"
	"github.com/EventStore/EventStore-Client-Go/v4/protos/streams"
	"github.com/go-json-experiment/json"

	"github.com/writ-pve/writ/domain/eventstore"
)

// The members of access lists.
const (
	ownList        = "$acl"             // in a stream's metadata
	userStreamList = "$userStreamAcl"   // in defaultLists
	systemList     = "$systemStreamAcl" // in defaultLists

	mayRead        = "$r"
	administrators = "$admins"
)

// names returns the accounts and groups that have a right in an access list. It returns nil if the list doesn't mention that right,
// which leaves the database's default in force.
func (f fields) names(list, right string) (names []string, _ error) {
	acl, err := f.list(list)
	switch given := acl[right]; {
	case err != nil || given == nil:
	case given.Kind() == '"':
		names = make([]string, 1)
		err = json.Unmarshal(given, &names[0])
	default:
		err = json.Unmarshal(given, &names)
	}
	return names, err
}

func (f fields) list(name string) (acl fields, _ error) {
	if f[name] != nil {
		if err := json.Unmarshal(f[name], &acl); err != nil {
			return nil, fmt.Errorf("its %s is not an access list: %w", name, err)
		}
	}
	if acl == nil {
		acl = fields{}
	}
	return acl, nil
}

// addReaders adds accounts to the readers in an access list, and returns all of its readers.
func (f fields) addReaders(list string, accounts ...string) ([]string, error) {
	readers, err := f.names(list, mayRead)
	if err != nil {
		return nil, err
	}
	for _, account := range accounts {
		if !slices.Contains(readers, account) {
			readers = append(readers, account)
		}
	}

	acl, _ := f.list(list) // names has checked it
	if err := acl.set(mayRead, readers); err != nil {
		return nil, err
	}
	return readers, f.set(list, acl)
}

// reserves reports whether the settings let only an account and administrators write, delete or truncate streams.
func (f fields) reserves(account string) bool {
	for _, right := range []string{"$w", "$d", "$mw"} {
		names, err := f.names(userStreamList, right)
		if err != nil || names == nil || len(without(names, account, administrators)) > 0 {
			return false
		}
	}
	return true
}

func without(names []string, leftOut ...string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(leftOut, name) })
}

// readSettings returns the newest event of a system stream. It needs an administrator.
func (s *Store) readSettings(ctx context.Context, stream eventstore.StreamID) (all fields, _ error) {
	err := s.repeat(ctx, func(ctx context.Context, l *nodeConn) (err error) {
		all, _, err = s.client.settingsOver(ctx, l, stream)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", stream, err)
	}
	return all, nil
}

// settingsOver returns the newest event of a system stream, and the revision that an append must expect.
func (c *client) settingsOver(ctx context.Context, l *nodeConn, stream eventstore.StreamID) (fields, eventstore.Expected, error) {
	all := fields{}
	head, err := c.headOver(ctx, l, stream)
	if errors.Is(err, eventstore.ErrStreamNotFound) {
		return all, eventstore.NoStream(), nil
	}
	if err != nil {
		return nil, eventstore.NoStream(), err
	}

	if err := json.Unmarshal(head.Data, &all); err != nil {
		why := "its newest event is not a JSON object: " + clip(err.Error())
		return nil, eventstore.NoStream(), &eventstore.CorruptError{Stream: stream, Why: why}
	}
	return all, eventstore.At(head.Revision), nil
}

// IsOpenToOthers reports whether other ordinary accounts can write or truncate the ledger's streams. It is false without a login,
// because such a database has no accounts.
//
// An ordinary account can't read the stream $settings, but finds its events in $all. That search can take minutes.
func (s *Store) IsOpenToOthers(ctx context.Context) (bool, error) {
	if s.target.login == nil {
		return false, nil
	}

	o := readOptions()
	o.ReadDirection = streams.ReadReq_Options_Backwards
	o.CountOption = &streams.ReadReq_Options_Count{Count: 1}
	o.StreamOption = &streams.ReadReq_Options_All{All: &streams.ReadReq_Options_AllOptions{
		AllOption: &streams.ReadReq_Options_AllOptions_End{End: &shared.Empty{}},
	}}
	o.FilterOption = &streams.ReadReq_Options_Filter{Filter: &streams.ReadReq_Options_FilterOptions{
		Filter: &streams.ReadReq_Options_FilterOptions_StreamIdentifier{
			StreamIdentifier: &streams.ReadReq_Options_FilterOptions_Expression{Regex: `^\$settings$`},
		},
		Window: &streams.ReadReq_Options_FilterOptions_Max{Max: searchWindow},
	}}

	l, err := s.client.acquire(ctx)
	if err != nil {
		return false, fmt.Errorf("search for %s: %w", defaultLists, err)
	}
	newest, found, _, err := s.client.newest(requireLeader(ctx), l, o)
	if err != nil {
		return false, fmt.Errorf("search for %s: %w", defaultLists, err)
	}

	var all fields
	isReserved := found && json.Unmarshal(newest.Data, &all) == nil && all.reserves(s.target.login.user)
	return !isReserved, nil
}

// searchWindow is how many events the server searches in one step.
const searchWindow = 4096
