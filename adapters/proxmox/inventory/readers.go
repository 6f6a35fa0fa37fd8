package inventory

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
)

// Proxmox VE shows disks, backups and some containers only to accounts that may also change or delete them. The API token
// has only audit rights, so the service user makes those reads. Earlier versions granted the rights for disks and
// backups to the token, which then still lists them.

// A reader is the API token or the service user. It can only send GET.
type reader struct {
	h    *Cluster
	user api.UserReader // nil for the token
}

func (cl *Cluster) token() reader       { return reader{h: cl} }
func (cl *Cluster) serviceUser() reader { return reader{cl, cl.UserReader} }

func (r reader) String() string {
	if r.user == nil {
		return "token " + r.h.TokenID
	}
	return "user " + r.user.Name()
}

func (r reader) get(ctx context.Context, at api.Endpoint, path string) (api.Reply, error) {
	if r.user == nil {
		return r.h.Get(ctx, at, path)
	}
	return api.GetAsUser(ctx, r.user, at, path)
}

func (r reader) read(ctx context.Context, at api.Endpoint, path string, into any) error {
	reply, err := r.get(ctx, at, path)
	if err != nil {
		return err
	}
	if err := reply.Decode(into); err != nil {
		return fmt.Errorf("GET %s: %w", path, err)
	}
	return nil
}

// rights returns the reader's own privileges on one object.
func (r reader) rights(ctx context.Context, object string) (map[string]bool, error) {
	privileges, err := r.privileges(ctx, object)
	if err != nil {
		return nil, err
	}
	held := make(map[string]bool)
	for name := range privileges {
		held[name] = true
	}
	return held, nil
}

// privileges is like rights, but also reports whether each privilege propagates. The list for all objects grows with the cluster,
// so it is only used if the look has it anyway. An object that it lacks may still inherit privileges (pve-access-control
// RPCEnvironment.pm#get_effective_permissions).
func (r reader) privileges(ctx context.Context, object string) (api.Privileges, error) {
	typed := r.h.Typed()
	if r.user != nil {
		typed = r.h.TypedAs(r.user)
	} else if api.HasRead(ctx, r.h.ActiveFront(ctx), AllRightsPath) {
		var all map[string]jsontext.Value
		var held api.Privileges
		if r.h.ReadCluster(ctx, AllRightsPath, &all) == nil && json.Unmarshal(all[object], &held) == nil {
			return held, nil
		}
	}
	byPath, err := typed.Permissions(ctx, object)
	return byPath[object], err
}

// AllRightsPath lists the reader's privileges on all objects.
const AllRightsPath = "/access/permissions"

// visibility is a set of what storages list for a reader (pve-storage Storage.pm#check_volume_access).
type visibility uint8

const (
	ofTemplates visibility = 1 << iota // and of ISO images
	ofDisks
	ofBackups
	ofTheRest
)

// visibility returns what all storages list for the reader. It is empty without Datastore.Audit, which earlier versions never
// granted to the service user.
func (r reader) visibility(ctx context.Context) (visibility, error) {
	onStorages, err := r.rights(ctx, "/storage")
	switch {
	case err != nil || !onStorages["Datastore.Audit"]:
		return 0, err
	case onStorages["Datastore.Allocate"]:
		return ofTemplates | ofDisks | ofBackups | ofTheRest, nil
	}
	onGuests, err := r.rights(ctx, "/vms")
	s := ofTemplates
	if onGuests["VM.Config.Disk"] {
		s |= ofDisks
	}
	if onGuests["VM.Backup"] && onStorages["Datastore.AllocateSpace"] {
		s |= ofBackups
	}
	return s, err
}

// lister returns the reader of storages: the service user as soon as it sees all that the token sees.
//
// A volume counts as missing if a list lacks it and the reader may see it, so list and check must have the same reader.
// Therefore only the choice of the service user is remembered, and for good. A remembered token could have lost its rights
// since, and its empty list would then be judged by the user's rights.
func (cl *Cluster) lister(ctx context.Context) (reader, error) {
	switch chosen, ok := ctx.Value(listerKey{}).(chosenLister); {
	case ok:
		return chosen.reader, chosen.err
	case cl.UserReader == nil:
		return cl.token(), nil
	case cl.userLists.Load():
		return cl.serviceUser(), nil
	}
	if !cl.UserReader.HasTicket() { // a token that lists disks doesn't depend on a login
		if tokens, err := cl.token().visibility(ctx); err != nil || tokens&ofDisks != 0 {
			return cl.token(), err
		}
	}
	users, err := cl.serviceUser().visibility(ctx)
	if err != nil || users == 0 {
		return cl.token(), err
	}
	if tokens, err := cl.token().visibility(ctx); err != nil || tokens&^users != 0 {
		return cl.token(), err
	}
	cl.userLists.Store(true)
	return cl.serviceUser(), nil
}

type listerKey struct{}

type chosenLister struct {
	reader reader
	err    error
}

// ChooseLister returns a context for several reads of storages at once. Otherwise each would ask for the token's rights.
func (cl *Cluster) ChooseLister(ctx context.Context) context.Context {
	r, err := cl.lister(ctx)
	return context.WithValue(ctx, listerKey{}, chosenLister{r, err})
}

// readStorage decodes a path about what is on a node's storage.
func (cl *Cluster) readStorage(ctx context.Context, node, path string, into any) error {
	r, err := cl.lister(ctx)
	if err != nil {
		return err
	}
	return r.read(ctx, cl.At(node), path, into)
}

// ListerRights returns the privileges on an object of the account that lists storages.
func (cl *Cluster) ListerRights(ctx context.Context, object string) (map[string]bool, error) {
	r, err := cl.lister(ctx)
	if err != nil {
		return nil, err
	}
	return r.rights(ctx, object)
}

// Lister names the account that has listed storages, such as "token writ@pve!look".
func (cl *Cluster) Lister() string {
	if cl.userLists.Load() {
		return cl.serviceUser().String()
	}
	return cl.token().String()
}

// GrantAdvice says what to do about privileges that are missing for listing a storage. Signers aren't told to get them.
func (cl *Cluster) GrantAdvice(privileges string) string {
	if cl.Signer != nil {
		return fmt.Sprintf("that takes %s, which also allow deleting; the service can read it for you (writ request)", privileges)
	}
	return fmt.Sprintf("give %s %s", cl.Lister(), privileges)
}

// A container's environment variables need VM.Config.Options as well as VM.Audit. Without that, older hosts refuse the whole
// configuration, and newer ones silently leave the variables out (pve-container LXC.pm#delete_read_restricted_options).

// getWholeConfig is getConfig for readers who must notice any change. It reads a container as the service user if that may see it,
// and reports whether it did. After any other error it doesn't try the token, whose answer could look like a change.
func (cl *Cluster) getWholeConfig(ctx context.Context, node string, g op.Guest, path string) (_ api.Reply, byUser bool, _ error) {
	if g.Type == op.LXC && cl.UserReader != nil {
		reply, err := cl.serviceUser().get(ctx, cl.At(node), path)
		if !IsPrivilegeError(err) {
			return reply, true, err
		}
	}

	reply, err := cl.getConfig(ctx, node, g, path)
	return reply, false, err
}

// hidesEnvFromToken reports whether the token gets the configuration of a container with environment variables without them.
func (cl *Cluster) hidesEnvFromToken(ctx context.Context, node, path string) (bool, error) {
	var options map[string]jsontext.Value
	err := cl.ReadNode(ctx, node, path, &options)
	if IsPrivilegeError(err) {
		return false, nil
	}
	return err == nil && options["env"] == nil, err
}

// getConfig reads a path with a guest's configuration. The answer may lack a container's environment variables.
func (cl *Cluster) getConfig(ctx context.Context, node string, g op.Guest, path string) (api.Reply, error) {
	reply, err := cl.Get(ctx, cl.At(node), path)
	if e := api.AsStatus(err); e == nil || e.Status != http.StatusForbidden || !strings.Contains(e.Text(), "VM.Config.Options") {
		return reply, err
	}
	r := cl.token()
	if cl.UserReader != nil {
		r = cl.serviceUser()
		reply, err = r.get(ctx, cl.At(node), path)
	}
	switch {
	case !IsPrivilegeError(err):
		return reply, err
	case cl.Signer != nil:
		return reply, fmt.Errorf("%w: the role PVEAuditor can't show a container with environment variables", err)
	}
	return reply, fmt.Errorf(
		"%w: the container has environment variables, give %s VM.Audit and VM.Config.Options on /vms/%d",
		err, r, g.VMID)
}

// logReader returns the reader of the cluster's log: the service user, unless the token may see all of it.
func (cl *Cluster) logReader(ctx context.Context) (reader, error) {
	if cl.UserReader == nil {
		return cl.token(), nil
	}
	held, err := cl.Rights(ctx, "/")
	if held["Sys.Syslog"] {
		return cl.token(), nil
	}
	return cl.serviceUser(), err
}

// SeesLog reports whether Log certainly returns the lines of all users.
func (cl *Cluster) SeesLog(ctx context.Context) bool {
	r, err := cl.logReader(ctx)
	if err != nil {
		return false
	}
	held, _ := r.rights(ctx, "/") // empty after an error
	return held["Sys.Syslog"]
}
