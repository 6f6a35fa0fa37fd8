package gateway

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/op"
)

// An upload replaces a file of the same name. That is harmless for a file that no guest uses. For any other file, the upload only
// passes if the file's deletion would.

// uploadContents are the content types that the host accepts in an upload. Each is also the folder in a volume's id.
var uploadContents = []string{"iso", "vztmpl", "import"}

// sparesFilesInUse reports whether an upload may pass, and otherwise answers it. The call has the parameters of the form.
func (g *Gateway) sparesFilesInUse(w http.ResponseWriter, r *http.Request, c call.Call, who Caller) bool {
	why, err := g.whyUploadHarms(r, c, who)
	switch {
	case errors.As(err, new(*Refusal)):
		refuseCaller(w, c, err)
	case err != nil:
		replyNotDone(w, c, "writ can't see whether this upload replaces a file in use", err)
	case why.Exists():
		g.refuse(w, r, c, call.Verdict{Why: why.String()})
	}
	return err == nil && !why.Exists()
}

func (g *Gateway) whyUploadHarms(r *http.Request, c call.Call, who Caller) (op.Obstacle, error) {
	content, name := c.Params.Get("content"), storedName(c.Params.Get("filename"))
	switch {
	case !strings.Contains(strings.Join(r.Header.Values("Content-Type"), ","), "boundary"):
		return op.Obstacle{}, nil // the host refuses it
	case name == "" || content == "":
		return op.Because("filename: writ can't see which file this upload may replace: begin the form with content, and then the file"), nil
	case !slices.Contains(uploadContents, content):
		return op.Obstacle{}, nil // the host refuses it
	}

	ctx, part := r.Context(), strings.Split(c.Path, "/")
	storage := part[4]
	if err := g.cfg.Callers.meets(ctx, r, needAny("/storage/"+storage, "Datastore.AllocateTemplate")); err != nil {
		return op.Obstacle{}, err
	}
	node, err := g.nodeNamed(ctx, part[2])
	if err != nil {
		return op.Obstacle{}, err
	}

	return g.whyFileMustStay(r, who, fmt.Sprintf("/nodes/%s/storage/%s/content/%[2]s:%s/%s", node, storage, content, name))
}

// whyFileMustStay returns why a caller may not replace the file at a path of the API, or no obstacle.
func (g *Gateway) whyFileMustStay(r *http.Request, who Caller, path string) (op.Obstacle, error) {
	ctx := r.Context()
	deletion := call.Judge(call.Call{Method: http.MethodDelete, Path: path, Params: call.Params{}})
	file := deletion.Intent.Target
	if !deletion.DeletesFile || g.filePasses(r, file) { // without DeletesFile, the name is no valid id
		return op.Obstacle{}, nil
	}

	volume, err := g.cfg.Harmless.Host.ReadVolumeUsers(ctx, file.Node, file.Volume)
	if err != nil || volume == nil || len(volume.Users) == 0 {
		return op.Obstacle{}, err
	}
	if len(deletion.PassesIf) > 0 {
		g.awaitNewGuest(ctx, deletion.PassesIf[0].Guest.VMID)
		if _, why, err := g.cfg.Harmless.FindObstacle(ctx, who.Client, deletion.PassesIf); err != nil || !why.Exists() {
			return op.Obstacle{}, err
		}
	}

	users := "a guest"
	if g.seesAllGuests(r) {
		users = strings.Join(volume.Users, ", ")
	}
	return op.Becausef("filename: this would replace %s, which is in use by %s: upload it under another name, or take it away there "+
		"first. To let tools replace such files, add a rule for the topic files to without_approval in the policy", file.Volume, users), nil
}

// oddCharacter matches one character, or one byte that isn't UTF-8.
var oddCharacter = regexp.MustCompile(`[^a-zA-Z0-9_.-]`)

// storedName returns the name under which the host stores an upload (pve-storage Storage.pm#normalize_content_filename).
func storedName(sent string) string {
	return oddCharacter.ReplaceAllString(sent[strings.LastIndexAny(sent, `/\`)+1:], "_")
}

// nodeNamed returns the name of the node in a call's path, which may be localhost.
func (g *Gateway) nodeNamed(ctx context.Context, inPath string) (string, error) {
	if inPath != "localhost" {
		return inPath, nil
	}

	var members []map[string]any
	if err := g.readAsService(ctx, "/cluster/status", "", &members); err != nil {
		return "", err
	}
	for _, m := range members {
		if asParameter(m["local"]) == "1" {
			return asParameter(m["name"]), nil
		}
	}
	return "", errors.New("the host doesn't say which node is localhost")
}
