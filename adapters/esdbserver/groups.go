package esdbserver

import (
	"strings"

	"github.com/EventStore/EventStore-Client-Go/v4/protos/serverfeatures"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
)

// groupsService is the service of consumer groups, which the protocol calls persistent subscriptions.
const groupsService = "event_store.client.persistent_subscriptions.PersistentSubscriptions"

// groupMethods advertises the methods of consumer groups, although the server rejects them all. Otherwise clients wouldn't call
// them, and would blame the server's version or the connection.
func groupMethods() (methods []*serverfeatures.SupportedMethod) {
	for _, name := range []string{"create", "update", "delete", "read", "getinfo", "replayparked", "list", "restartsubsystem"} {
		methods = append(methods, &serverfeatures.SupportedMethod{
			ServiceName: strings.ToLower(groupsService), MethodName: name, Features: []string{"stream", "all"},
		})
	}
	return methods
}

// rejectUnknown answers the calls of services that the server lacks.
func rejectUnknown(_ any, call grpc.ServerStream) error {
	method, _ := grpc.MethodFromServerStream(call)
	if strings.HasPrefix(method, "/"+groupsService+"/") {
		return fail(codes.Unimplemented, "writ's embedded store has no consumer groups (persistent subscriptions): "+
			"use a catch-up subscription, or move the ledger to EventStoreDB or KurrentDB with writ store copy")
	}
	return fail(codes.Unimplemented, "writ's embedded store has no method %.200s", method)
}
