//go:build slow || long

package gateway

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
)

func TestStoragesOfAnUnknownNodeAreRefused(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		c, err := apiclient.Local(servicetest.NewWorld(t).Conf)
		sitetest.NoError(t, err)

		var list ops.StorageList
		sitetest.NoError(t, c.Get(t.Context(), "/v1/storages?node=pve1", &list))
		err = c.Get(t.Context(), "/v1/storages?node=pve9", new(ops.StorageList))
		if len(list.Storages) == 0 || err == nil || !strings.Contains(err.Error(), `no node "pve9", only pve1`) {
			t.Errorf("got %+v for pve1, and %v for pve9", list, err)
		}
	})
}
