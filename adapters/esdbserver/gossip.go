package esdbserver

import (
	"context"
	"net"
	"strconv"
	"time"

	"github.com/EventStore/EventStore-Client-Go/v4/protos/gossip"
	"github.com/EventStore/EventStore-Client-Go/v4/protos/serverfeatures"
	"github.com/EventStore/EventStore-Client-Go/v4/protos/shared"
	"github.com/google/uuid"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/writ-pve/writ/domain/eventstore"
)

// A member is the leader and only member of its cluster.
type member struct {
	gossip.UnimplementedGossipServer
	id  eventstore.EventID
	now func() time.Time
}

// memberID derives a stable id from the ledger's. It is a versioned UUID because the Node client
// rejects others.
func memberID(ledger eventstore.LedgerID) eventstore.EventID {
	return eventstore.EventID(uuid.NewSHA1(uuid.NameSpaceOID, []byte("event store server of ledger "+ledger)))
}

// Read returns the address that this client dialled, because clients connect to the address that
// gossip returns. Behind a proxy or a container's port, no other address may work.
func (m *member) Read(ctx context.Context, _ *shared.Empty) (*gossip.ClusterInfo, error) {
	host, port, ok := dialled(ctx)
	if !ok {
		return nil, fail(codes.Unavailable, "the server can't determine its own address")
	}
	return &gossip.ClusterInfo{Members: []*gossip.MemberInfo{{
		InstanceId:   encodeUUID(m.id, structured),
		TimeStamp:    ticks(m.now()),
		State:        gossip.MemberInfo_Leader,
		IsAlive:      true,
		HttpEndPoint: &gossip.EndPoint{Address: host, Port: port},
	}}}, nil
}

func dialled(ctx context.Context) (host string, port uint32, ok bool) {
	md, _ := metadata.FromIncomingContext(ctx)
	for _, authority := range md.Get(":authority") {
		if host, port, ok := endpoint(authority); ok {
			return host, port, true
		}
	}
	p, ok := peer.FromContext(ctx)
	if !ok || p.LocalAddr == nil {
		return "", 0, false
	}
	return endpoint(p.LocalAddr.String())
}

func endpoint(hostport string) (string, uint32, bool) {
	host, port, err := net.SplitHostPort(hostport)
	if err != nil || host == "" {
		return "", 0, false
	}
	n, err := strconv.ParseUint(port, 10, 16)
	return host, uint32(n), err == nil && n > 0
}

// serverVersion is the EventStoreDB version that the server imitates. Clients use it to choose
// features: since 22.6, stream reads include positions, and since 23, subscriptions report when they
// have caught up. It must start with three numbers.
const serverVersion = "24.10.0"

type features struct {
	serverfeatures.UnimplementedServerFeaturesServer
	writable bool
}

// GetSupportedMethods lists the methods that clients may use, in lower case as clients expect.
func (f *features) GetSupportedMethods(context.Context, *shared.Empty) (*serverfeatures.SupportedMethods, error) {
	const streamsName = "event_store.client.streams.streams"
	methods := []*serverfeatures.SupportedMethod{
		{ServiceName: "event_store.client.server_features.serverfeatures", MethodName: "getsupportedmethods"},
		{ServiceName: "event_store.client.gossip.gossip", MethodName: "read"},
		{ServiceName: streamsName, MethodName: "read", Features: []string{"position", "events"}},
	}
	if f.writable {
		for _, name := range []string{"append", "delete", "tombstone"} {
			methods = append(methods, &serverfeatures.SupportedMethod{ServiceName: streamsName, MethodName: name})
		}
	}
	return &serverfeatures.SupportedMethods{EventStoreServerVersion: serverVersion, Methods: append(methods, groupMethods()...)}, nil
}
