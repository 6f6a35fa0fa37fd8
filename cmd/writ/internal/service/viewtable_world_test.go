//go:build slow || long

package service_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
)

func TestEveryViewHasMetricsAndCanBeRebuilt(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)

		api := w.Service.API().API.OpenAPI()
		input := api.Paths["/v1/store/rebuild-view"].Post.RequestBody.Content["application/json"].Schema.Ref
		for _, ref := range []string{input, "#/components/schemas/Rebuild"} {
			enum := api.Components.Schemas.SchemaFromRef(ref).Properties["view"].Enum
			if fmt.Sprint(enum) != fmt.Sprint(service.ViewNames) {
				t.Errorf("%s has the views %v, want %v: edit its enum in adapters/httpapi/record/backup.go", ref, enum, service.ViewNames)
			}
		}

		_, metrics := askDuringBuild(w, "", "GET", w.Service.URL+"/metrics", "")
		for _, name := range service.ViewNames {
			if !strings.Contains(metrics, fmt.Sprintf("writ_view_caught_up{view=%q}", name)) {
				t.Errorf("the view %s has no metrics", name)
			}
		}
	})
}
