package record

import (
	"archive/zip"
	"context"
	"io"
	"net/url"
	"strconv"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/projections/audit"
	"github.com/writ-pve/writ/projections/audit/period"
)

const zipType = "application/zip"

type periodInput struct {
	route.Query

	From  string `query:"from" maxLength:"64" doc:"The first day of the period in UTC, such as 2026-10-01, or a time in RFC 3339. Default: the beginning of the record."`
	Until string `query:"until" maxLength:"64" doc:"The first day or time after the period. Default: the end of the record."`
	VMID  int    `query:"vmid" minimum:"100" maximum:"999999999" doc:"Only the guests with this number, and their disks and backups."`
}

// auditPeriod returns both files of a report in one archive, because the page has the digest of the CSV.
func (a *api) auditPeriod(_ context.Context, in *periodInput) (*huma.StreamResponse, error) {
	scope, err := period.ParseScopeAt(in.From, in.Until, in.VMID, a.Now().Local())
	if err != nil {
		return nil, route.InvalidField("query", err)
	}

	query := url.Values{}
	for name, value := range map[string]string{"from": in.From, "until": in.Until, "vmid": strconv.Itoa(in.VMID)} {
		if value != "" && value != "0" {
			query.Set(name, value)
		}
	}

	return a.streamed(zipType, route.ScopeRead, func(ctx context.Context, w io.Writer) error { //nolint:contextcheck // the context is the request's
		if _, err := w.Write(nil); err != nil { // sends the headers, and lifts the server's timeout for the replay
			return err
		}
		r, err := period.Build(ctx, audit.NewStoreReader(a.Ledger), a.Config.Changes, scope, audit.Options{})
		if err != nil {
			return err
		}

		origin := a.Origin
		origin.At, origin.Command = a.Now(), "GET "+(&url.URL{Path: periodPath, RawQuery: query.Encode()}).String()
		files := zip.NewWriter(w)
		err = r.Write(origin, func(name string) (io.Writer, error) {
			return files.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Deflate, Modified: origin.At})
		})
		if err != nil {
			return err
		}
		return files.Close()
	}), nil
}

const periodPath = "/v1/audit/period"
