package httpapi

import (
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/notice"
)

func openAPIConfig(version string) huma.Config {
	return huma.Config{
		OpenAPI: &huma.OpenAPI{
			OpenAPI: "3.1.0",
			Info: &huma.Info{
				Title:   "writ",
				Contact: &huma.Contact{Name: "writ", URL: "https://github.com/writ-pve/writ"},
				License: &huma.License{Name: "Apache-2.0", Identifier: "Apache-2.0"},
				Version: version,
				Description: "Signed one-shot orders for destructive operations on Proxmox VE, each at most once. " +
					"2xx for a submission means that the operation took effect or still may. " +
					"Submitting the same writ again is always safe.",
			},
			Tags:    sectionTags(),
			Servers: []*huma.Server{{URL: "/", Description: "The service that serves this document."}},
			Components: &huma.Components{
				Schemas: huma.NewMapRegistry("#/components/schemas/", huma.DefaultSchemaNamer),
				SecuritySchemes: map[string]*huma.SecurityScheme{
					route.Bearer: {
						Type: "http", Scheme: "bearer",
						Description: "A token from writ token create, with some of the scopes submit, read, resolve, " +
							"void, request, agent and backup. A client certificate works too, if its subject is configured.",
					},
				},
			},
		},
		Formats:                      map[string]huma.Format{"application/json": jsonFormat(), "json": jsonFormat()},
		DefaultFormat:                "application/json",
		RejectUnknownQueryParameters: true,
		Transformers:                 []huma.Transformer{route.ProblemFromHuma},
	}
}

// serveOpenAPI generates the document on the first request, because that takes longer than the rest of the startup. huma's own
// handler would race during the first requests. huma's own error types are removed, as clients never see them.
func (a *API) serveOpenAPI() {
	doc := a.API.OpenAPI()
	completeOperations(doc)
	doc.Webhooks = map[string]*huma.PathItem{"notice": {Post: &huma.Operation{
		OperationID: "notice", Summary: "A notice to a recipient of the type webhook", Tags: []string{"requests"},
		Description: "It is signed as Standard Webhooks specifies. A repetition has the same Webhook-Id.",
		Security:    []map[string][]string{{}},
		RequestBody: &huma.RequestBody{Required: true, Content: map[string]*huma.MediaType{
			"application/json": {Schema: doc.Components.Schemas.Schema(reflect.TypeFor[notice.Webhook](), true, "")},
		}},
		Responses: map[string]*huma.Response{"2XX": {Description: "The recipient has accepted the notice."}},
	}}}

	signed := addDocumentSchema(doc.Components.Schemas)
	addEventSchemas(doc.Components.Schemas, signed)
	openResponses(doc, signed)
	schemas := doc.Components.Schemas.Map()
	delete(schemas, "ErrorModel")
	delete(schemas, "ErrorDetail")

	write := sync.OnceValues(doc.MarshalJSON)
	a.mux.HandleFunc("GET /openapi.json", func(w http.ResponseWriter, _ *http.Request) {
		text, err := write()
		if err != nil {
			http.Error(w, "can't write the OpenAPI document: "+err.Error(), http.StatusInternalServerError)
			return
		}
		w.Header().Set("Content-Type", "application/openapi+json")
		_, _ = w.Write(text) // fails if the client has disconnected
	})
}

// scopesExtension lists the scopes, of which a caller needs one. Parsers reject scopes in the scheme of a
// plain token.
const scopesExtension = "x-scopes"

// A section groups the operations of the document by the prefixes of their paths.
type section struct {
	name, about string
	paths       []string
}

var sections = []section{
	{"ops", "Submit, plan and inspect operations.", []string{
		"/v1/ops", "/v1/applied", "/v1/refusals", "/v1/activity", "/v1/plan", "/v1/backups", "/v1/guests", "/v1/storages", "/v1/pools",
		"/v1/stories",
	}},
	{"requests", "Operations that wait for approval.", []string{"/v1/orders", "/v1/requests", "/v1/bin"}},
	{"standing orders", "Signed permissions for programs.", []string{"/v1/standing", "/v1/freeze"}},
	{"recovery", "Operations in flight, and those that people must settle.", []string{"/v1/recovery"}},
	{"record", "Follow, verify and copy the ledger.", []string{"/v1/events", "/v1/changes", "/v1/audit", "/v1/store", "/v1/projections"}},
	{"callers", "Sessions, roles and keys.", []string{"/v1/session", "/v1/policy", "/v1/people", "/v1/passkeys"}},
	{
		"service", "The health of the service, and the release of its host.",
		[]string{statusPath, healthPath, readyPath, leaderPath, metricsPath, "/v1/release"},
	},
}

func sectionTags() (tags []*huma.Tag) {
	for _, s := range sections {
		tags = append(tags, &huma.Tag{Name: s.name, Description: s.about})
	}
	return tags
}

// completeOperations adds the section and the required scopes to each operation.
func completeOperations(doc *huma.OpenAPI) {
	for path, p := range doc.Paths {
		for _, o := range []*huma.Operation{p.Get, p.Post, p.Put, p.Delete} {
			if o == nil {
				continue
			}
			for _, s := range sections {
				if slices.ContainsFunc(s.paths, func(begin string) bool { return strings.HasPrefix(path, begin) }) {
					o.Tags = []string{s.name}
				}
			}
			documentScopes(o)
		}
	}
}

func documentScopes(o *huma.Operation) {
	var scopes []string
	for _, either := range o.Security {
		scopes = append(scopes, either[route.Bearer]...)
	}
	if len(scopes) == 0 {
		o.Security = []map[string][]string{{}} // explicitly unauthenticated
		return
	}
	needs := "Needs the scope " + strings.Join(scopes, " or ") + "."
	if len(scopes) == len(route.Scopes()) {
		needs = "Any scope is sufficient."
	}
	o.Description = strings.TrimSpace(o.Description + " " + needs)
	o.Security = []map[string][]string{{route.Bearer: {}}}
	o.Extensions = maps.Clone(o.Extensions)
	if o.Extensions == nil {
		o.Extensions = make(map[string]any)
	}
	o.Extensions[scopesExtension] = scopes
}
