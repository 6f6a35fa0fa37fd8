package policychange

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// readTimeout limits the wait for the service, and for the ledger. Neither may keep people from retiring a key.
const readTimeout = 10 * time.Second

// EffectOfReload returns what reloading the policy file would do to requests and standing orders. It is empty unless the service
// answers on its socket.
func EffectOfReload(ctx context.Context, conf *config.Config, now time.Time) Effect {
	service, err := apiclient.Local(conf)
	if err != nil {
		return Effect{}
	}
	inForce, unknown := askService(ctx, service, conf.Policy.Path)
	c, err := Against(conf.Policy.Path, inForce, Options{LoadDraft: Yes})
	if unknown != nil || err != nil {
		return Effect{}
	}
	c.service = service
	return c.Effect(ctx, now)
}

// readInForce returns the policy in force, or nil if none is on record, and the client of the service, if that is running. It tries
// the socket, then another client, if any, and then the ledger.
func readInForce(ctx context.Context, c *config.Config, another *apiclient.Client) (*gate.Policy, *apiclient.Client, error) {
	local, err := apiclient.Local(c)
	for _, service := range []*apiclient.Client{local, another} {
		if service == nil {
			continue
		}
		var policy *gate.Policy
		policy, err = askService(ctx, service, c.Policy.Path)
		if _, answered := errors.AsType[*route.Problem](err); err == nil || answered {
			return policy, service, err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	store, unopened := ledger.Open(ctx, c, slog.New(slog.DiscardHandler))
	if unopened != nil {
		return nil, nil, fmt.Errorf("%w; and %w", err, unopened)
	}
	policy, err := InLedger(ctx, store)
	return policy, nil, errors.Join(err, store.Close())
}

func askService(ctx context.Context, service *apiclient.Client, path string) (*gate.Policy, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	summary, err := service.Policy(ctx)
	if err != nil {
		return nil, err
	}
	// The file is usually the policy in force, which saves fetching the whole document.
	if file, err := config.ReadPolicy(path); err == nil {
		if digest, _ := file.Document.Digest(); digest == summary.SHA256 {
			return file.Compile(summary.Serial)
		}
	}
	return service.WholePolicy(ctx)
}

// InLedger returns the newest policy in an open ledger, or nil if it has none.
func InLedger(ctx context.Context, store eventstore.Reader) (*gate.Policy, error) {
	rec, err := store.Head(ctx, gate.PolicyStream)
	if errors.Is(err, eventstore.ErrStreamNotFound) {
		return nil, nil //nolint:nilnil // the service has never run
	}
	var loaded gate.Loaded
	if err == nil {
		err = op.Unmarshal(rec.Data, &loaded)
	}
	if err != nil {
		return nil, fmt.Errorf("read the policy on record: %w", err)
	}
	return gate.Compile(loaded.Policy, loaded.Serial)
}

// TextOf returns a policy as the text of a file. To keep people's comments, it prefers the file at path and that file's kept
// versions, if one of them says the same.
func TextOf(path string, doc gate.PolicyDocument) (string, error) {
	versions, _ := config.KeptPolicies(path) // without them, only comments are lost
	for _, version := range slices.Backward(append(versions, path)) {
		if text, err := files.ReadText(version, files.MaxYAMLBytes); err == nil && says(text, doc) {
			return string(text), nil
		}
	}
	text, err := dump(doc)
	if err == nil && !says(text, doc) {
		err = errors.New("the text would say something else")
	}
	if err != nil {
		return "", fmt.Errorf("write the policy in force as YAML: %w", err)
	}
	return string(text), nil
}

func says(text []byte, doc gate.PolicyDocument) bool {
	file, err := config.ParsePolicy("", text)
	return err == nil && file.Document.SameAs(doc)
}

// dump writes a policy in the layout that setup uses.
func dump(doc gate.PolicyDocument) ([]byte, error) {
	var root yaml.Node
	text, err := yaml.Dump(doc)
	if err == nil {
		err = yaml.Load(text, &root)
	}
	if err != nil {
		return nil, err
	}
	shorten(&root)
	return yaml.Dump(&root, yaml.WithIndent(2), yaml.WithLineWidth(-1))
}

// shorten puts each list of words on one line.
func shorten(n *yaml.Node) {
	if n.Kind == yaml.SequenceNode && len(n.Content) > 0 && n.Content[0].Kind == yaml.ScalarNode {
		n.Style = yaml.FlowStyle
	}
	for _, inner := range n.Content {
		shorten(inner)
	}
}
