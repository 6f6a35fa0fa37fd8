// Package esdbservertest serves a ledger as strictly as EventStoreDB does, for tests of its clients.
package esdbservertest

import (
	"context"
	"encoding/base64"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/EventStore/EventStore-Client-Go/v4/protos/streams"
	"github.com/go-json-experiment/json"
	"github.com/google/uuid"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/writ-pve/writ/adapters/esdbserver"
	"github.com/writ-pve/writ/domain/eventstore"
)

// Options of a strict server.
type Options struct {
	// Delay is how long new events stay invisible to readers. The append that wrote them is answered
	// afterwards; appends that conflict with them are rejected at once.
	Delay time.Duration
	// Ordinary users are not administrators: they can't use streams whose names begin with $, and
	// read $all only if its access list names them. Other streams follow $userStreamAcl in $settings. All users must be in [esdbserver.Config.Users].
	Ordinary []string
	// Projections lets ordinary users read $ce-… and $et-…, as a database with system projections does.
	Projections bool
}

// Strict configures a server that is as strict as EventStoreDB where esdbserver is lenient. The
// positions of the store must have gaps, because reads from a position without an event are rejected.
func Strict(store eventstore.Store, o Options) esdbserver.Config {
	s := newDelayedStore(store, o.Delay)
	return esdbserver.Config{Store: s, Writer: s, Options: []grpc.ServerOption{
		grpc.MaxConcurrentStreams(100),
		grpc.ChainStreamInterceptor(func(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
			c := &call{ServerStream: ss, store: s, ordinary: o.Ordinary, reads: info.FullMethod == streams.Streams_Read_FullMethodName}
			c.projections = o.Projections
			c.ctx = context.WithValue(ss.Context(), callKey{}, c)
			defer c.show()
			return next(srv, c)
		}),
	}}
}

// A call checks what the client sends, and adapts what the server answers.
type call struct {
	grpc.ServerStream
	ctx         context.Context //nolint:containedctx // grpc.ServerStream has one
	store       *delayedStore
	ordinary    []string
	reads       bool
	projections bool

	stream     eventstore.StreamID   // append: its stream
	hidden     []eventstore.StreamID // append: streams whose new events are invisible
	live       bool                  // subscription: it has caught up
	checkpoint any                   // subscription: not sent yet
}

type callKey struct{}

func (c *call) Context() context.Context { return c.ctx }

func (c *call) RecvMsg(m any) error {
	if err := c.ServerStream.RecvMsg(m); err != nil {
		return err
	}
	switch m := m.(type) {
	case *streams.ReadReq:
		return c.checkRead(m.GetOptions())
	case *streams.AppendReq:
		if name := m.GetOptions().GetStreamIdentifier().GetStreamName(); name != nil {
			c.stream = eventstore.StreamID(name)
			return c.authorize(c.stream)
		}
	}
	return nil
}

func (c *call) SendMsg(m any) error {
	switch m := m.(type) {
	case *streams.AppendResp:
		done := m.GetSuccess()
		if done != nil && len(c.hidden) == 0 && !c.store.visible(c.stream, eventstore.Revision(done.GetCurrentRevision())) {
			return status.Error(codes.Aborted, "the same append is still running")
		}
		if len(c.hidden) > 0 {
			time.Sleep(c.store.delay)
			c.show()
		}
	case *streams.ReadResp:
		// EventStoreDB sends no checkpoint just because a subscription has caught up.
		held := c.checkpoint
		c.checkpoint = nil
		c.live = c.live || m.GetCaughtUp() != nil

		if held != nil && m.GetCaughtUp() == nil {
			if err := c.ServerStream.SendMsg(held); err != nil {
				return err
			}
		}
		if !c.live && m.GetCheckpoint() != nil {
			c.checkpoint = m
			return nil
		}
	}
	return c.ServerStream.SendMsg(m)
}

func (c *call) show() {
	c.store.show(c.hidden)
	c.hidden = nil
}

func (c *call) checkRead(o *streams.ReadReq_Options) error {
	_, subscribes := o.GetCountOption().(*streams.ReadReq_Options_Subscription)
	backwards := o.GetReadDirection() == streams.ReadReq_Options_Backwards
	window := o.GetFilter().GetWindow()
	limit, limited := window.(*streams.ReadReq_Options_FilterOptions_Max)
	stream := eventstore.StreamID(o.GetStream().GetStreamIdentifier().GetStreamName())
	if o.GetAll() != nil {
		stream = "$all"
	}
	fromEnd := o.GetStream().GetEnd() != nil || o.GetStream().GetRevision() == math.MaxUint64

	switch {
	case o.GetFilterOption() == nil:
		return status.Error(codes.InvalidArgument, "neither filter nor no_filter is set")
	case o.GetFilter() != nil && window == nil:
		return status.Error(codes.InvalidArgument, "the filter has no window")
	case limited && !subscribes && limit.Max == math.MaxUint32:
		return status.Error(codes.InvalidArgument, "EventStoreDB never answers a read with this window")
	case fromEnd && !subscribes && !backwards:
		return status.Error(codes.Unknown, "a stream can't be read forwards from its end")
	}

	if err := c.authorize(stream); err != nil {
		return err
	}

	p := o.GetAll().GetPosition().GetCommitPosition()
	if p == 0 || p > math.MaxInt64 {
		return nil
	}
	e, err := c.store.EventFrom(c.ctx, eventstore.Position(p))
	switch {
	case err == nil && e.Position == eventstore.Position(p), err != nil && !backwards:
		return nil
	case !subscribes:
		return status.Error(codes.Unknown, "Unexpected ReadAllResult: InvalidPosition")
	}

	if err := c.ServerStream.SendMsg(&streams.ReadResp{Content: &streams.ReadResp_Confirmation{
		Confirmation: &streams.ReadResp_SubscriptionConfirmation{SubscriptionId: uuid.NewString()},
	}}); err != nil {
		return err
	}
	return status.Error(codes.InvalidArgument, "Trying to read from an invalid position.")
}

// authorize checks whether the user may use a stream.
func (c *call) authorize(stream eventstore.StreamID) error {
	user := c.user()
	if !slices.Contains(c.ordinary, user) {
		return nil
	}
	if name, isMetadata := strings.CutPrefix(string(stream), "$$"); !strings.HasPrefix(name, "$") {
		return c.authorizeByDefaultList(isMetadata)
	}

	hasLinks := strings.HasPrefix(string(stream), "$ce-") || strings.HasPrefix(string(stream), "$et-")
	if hasLinks && c.projections && c.reads {
		return nil
	}
	if c.reads && (strings.HasPrefix(string(stream), "$category-") || strings.HasPrefix(string(stream), "$bc-")) {
		if _, err := c.store.Head(c.ctx, stream); err == nil { // a test has written it, in place of the projection
			return nil
		}
	}

	if stream == "$all" && c.reads && c.isIn(c.allowed("$$$all", "$acl", "$r")) {
		return nil
	}
	return errAccessDenied
}

var errAccessDenied = status.Error(codes.PermissionDenied, "Access Denied")

// authorizeByDefaultList checks a call for a stream whose name doesn't begin with $. The access list of $all doesn't count for it.
func (c *call) authorizeByDefaultList(isMetadata bool) error {
	right := "$"
	if isMetadata {
		right = "$m"
	}
	if c.reads {
		right += "r"
	} else {
		right += "w"
	}

	if allowed := c.allowed("$settings", "$userStreamAcl", right); allowed != nil && !c.isIn(allowed) {
		return errAccessDenied
	}
	return nil
}

// allowed returns the name or the list of names that has a right, or nil if the settings don't mention that right.
func (c *call) allowed(settings eventstore.StreamID, list, right string) any {
	var all map[string]any
	if e, err := c.store.Head(c.ctx, settings); err != nil || json.Unmarshal(e.Data, &all) != nil {
		return nil
	}
	rights, _ := all[list].(map[string]any)
	return rights[right]
}

func (c *call) isIn(allowed any) bool {
	names, _ := allowed.([]any)
	return allowed == c.user() || slices.Contains(names, any(c.user()))
}

func (c *call) user() string {
	md, _ := metadata.FromIncomingContext(c.ctx)
	_, encoded, _ := strings.Cut(strings.Join(md.Get("authorization"), ""), " ")
	pair, _ := base64.StdEncoding.DecodeString(encoded)
	name, _, _ := strings.Cut(string(pair), ":")
	return name
}
