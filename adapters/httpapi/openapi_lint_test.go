package httpapi_test

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	refForm     = regexp.MustCompile(`"\$ref":"#/components/schemas/([^"]+)"`)
	inPathForm  = regexp.MustCompile(`\{(\w+)\}`)
	answersForm = regexp.MustCompile(`^[245]\d\d$`)
)

// People load the document into tools that lint it. These are the rules of Redocly's recommended set and of Spectral's
// spectral:oas that it could break.
func TestLintersAcceptTheDocument(t *testing.T) {
	text := servedDocument(t, newSite(t).api)
	var doc struct {
		Info struct {
			Title, Version string
			License        struct{ Name, Identifier string }
			Contact        struct{ URL string }
		}
		Tags    []struct{ Name, Description string }
		Servers []struct{ URL string }
		Paths   map[string]map[string]struct {
			OperationID, Summary, Description string

			Tags       []string
			Security   []map[string][]string
			Parameters []struct{ Name, In string }
			Responses  map[string]struct{ Description string }
		}
		Components struct {
			Schemas         map[string]any
			SecuritySchemes map[string]struct{ Type, Scheme string }
		}
	}
	if err := json.Unmarshal(text, &doc); err != nil {
		t.Fatal(err)
	}
	wrong := func(is bool, where, what string) {
		t.Helper()
		if is {
			t.Errorf("%s: %s", where, what)
		}
	}
	wrong(doc.Info.Title == "" || doc.Info.Version == "" || doc.Info.License.Name == "" ||
		doc.Info.Contact.URL == "", "info", "it lacks title, version, license or contact")
	var tags []string
	for _, tag := range doc.Tags {
		wrong(tag.Name == "" || tag.Description == "" || slices.Contains(tags, tag.Name),
			"tags", "one has no name or description, or is there twice")
		tags = append(tags, tag.Name)
	}
	wrong(len(doc.Servers) == 0, "servers", "there is none")
	for _, s := range doc.Servers {
		wrong(s.URL == "" || (s.URL != "/" && strings.HasSuffix(s.URL, "/")), "servers", "an address must be there, and not end in /")
	}
	for _, m := range refForm.FindAllSubmatch(text, -1) {
		wrong(doc.Components.Schemas[string(m[1])] == nil, "components", "there is no schema "+string(m[1]))
	}
	seen, secured := make(map[string]bool), 0
	for path, methods := range doc.Paths {
		for method, o := range methods {
			at := method + " " + path
			wrong(o.OperationID == "" || seen[o.OperationID], at, "its operationId is missing, or another's, too")
			seen[o.OperationID] = true
			wrong(o.Summary == "" || o.Description == "", at, "it has no summary, or no description")
			wrong(len(o.Tags) != 1 || !slices.Contains(tags, o.Tags[0]), at, "it belongs to no section")
			wrong(o.Security == nil, at, "it has no security requirement: use {} for a public operation")
			for _, either := range o.Security {
				for scheme, scopes := range either {
					secured++
					wrong(doc.Components.SecuritySchemes[scheme].Type == "", at, "there is no security scheme "+scheme)
					wrong(len(scopes) > 0, at, "a security scheme without scopes is asked for some")
				}
			}
			var declared, named []string
			for _, p := range o.Parameters {
				if p.In == "path" {
					declared = append(declared, p.Name)
				}
			}
			for _, m := range inPathForm.FindAllStringSubmatch(path, -1) {
				named = append(named, m[1])
			}
			wrong(!slices.Equal(declared, named), at, "its path names other parameters than it declares")
			kinds := make(map[byte]bool)
			for status, r := range o.Responses {
				kinds[status[0]] = true
				wrong(!answersForm.MatchString(status) || r.Description == "", at, "status "+status+" is none, or has no description")
			}
			wrong(!kinds['2'] || !kinds['4'], at, "it announces no success, or no refusal")
		}
	}
	wrong(len(seen) < 20 || secured < 20, "paths", "some are missing, or don't require authentication")
}
