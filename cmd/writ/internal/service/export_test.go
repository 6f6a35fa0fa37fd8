//go:build slow || long

package service

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/projections"
)

// This file is for the tests that use package servicetest. That imports this package, so they are in package service_test.

func StartWithoutNotifier(ctx context.Context, o Options) (*Service, error) {
	s := newService(o)
	return s, s.started.start(ctx, slices.DeleteFunc(s.parts(), func(p part) bool { return p == &s.notifier })...)
}

func EnrollInLedger(ctx context.Context, c *config.Config, store *ledger.Ledger) error {
	return collectors{&Service{opts: Options{Config: c}, Store: store}}.enrollInLedger(ctx)
}

func (s *Service) API() *httpapi.API                     { return s.api }
func (s *Service) Log() *slog.Logger                     { return s.opts.Log }
func (s *Service) HostIsChecked() bool                   { return s.hostHealth.fresh.Load() }
func (s *Service) RefreshHostHealth(ctx context.Context) { s.hostHealth.refresh(ctx) }
func (s *Service) CheckHostToken(ctx context.Context)    { s.hostToken.check(ctx) }
func (s *Service) KnowsOfRemoval(person string) bool {
	return s.pastPolicies.Removed(person, time.Time{})
}

func (s *Service) EnforcedPolicy(ctx context.Context) (*gate.Policy, error) {
	return s.policies.Current(ctx)
}

func (s *Service) ChangesFor(collector string) notice.Source {
	return collectors{s}.changesFor(collector, time.Time{})
}

func (s *Service) AttentionToRequests(ctx context.Context) ([]attention.Entry, error) {
	return look{service: s}.requests(ctx)
}

func (s *Service) AttentionToHostToken(ctx context.Context, now time.Time) ([]attention.Entry, error) {
	return look{service: s, now: now}.hostToken(ctx)
}

func (s *Service) Projections() (all []projections.Projection) {
	for _, row := range viewTable(s.Store) {
		all = append(all, row.projection)
	}
	return all
}

// Helpers of both test packages.
var (
	AnswerOf     = answerOf
	EntriesOf    = entriesOf
	Scrape       = scrape
	SignInAndOut = signInAndOut
	WantEntries  = wantEntries
)

// StartWrapped is Start with a wrapper around the ledger, which may be nil, and with other stores for the views.
func StartWrapped(
	ctx context.Context, o Options, store func(eventstore.Store) eventstore.Store, view func(name string) projections.ViewStore,
) (*Service, error) {
	s := newService(o)
	parts := s.parts()
	parts[slices.Index(parts, part(&s.views))] = wrappedViews{s, store, view}
	return s, s.started.start(ctx, parts...)
}

type wrappedViews struct {
	service *Service
	store   func(eventstore.Store) eventstore.Store
	view    func(name string) projections.ViewStore
}

func (p wrappedViews) start(_ context.Context, w *workers) error {
	if p.store != nil {
		p.service.Store.Store = p.store(p.service.Store.Store)
	}
	return p.service.views.startIn(w, func(name string) (projections.ViewStore, error) { return p.view(name), nil })
}
