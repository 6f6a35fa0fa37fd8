package demo

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// lateDeletes is how often the controller repeats its delete, as in the incident.
const lateDeletes = 11

func sceneReused() scene {
	const vmid = 107
	var atHost, atGateway incident
	var standing op.Nonce
	var refused []*ops.ChangeItem
	var late signedop.Document
	return scene{
		title: "The incident: another machine has the number now",
		story: "In September 2026 a controller destroyed eleven healthy VMs: each delete was sent again\n" +
			"after Proxmox had given the freed VMID to the next machine. This scene runs such a\n" +
			"controller twice: directly against the host, and then through writ's gateway.\n" +
			"Source: ionos-cloud/cluster-api-provider-proxmox#856 on GitHub.",
		play: func(ctx context.Context, w *world) (err error) {
			if atHost, err = w.withoutWrit(ctx, vmid); err != nil {
				return err
			}
			w.show.say("without writ: %d deletes, %d machines lost, %d of them other people's",
				atHost.deletes(), atHost.lost+1, atHost.lost)
			w.row(fmt.Sprintf("without writ: DELETE %d, sent %d times", vmid, atHost.deletes()), "-",
				fmt.Sprintf("%d machines destroyed", atHost.lost+1))

			if standing, err = w.letDestroyItsOwn(ctx); err != nil {
				return err
			}
			w.show.say("bob and carol sign a standing order: the controller may destroy what it has made")
			c, err := addController(w.sim, w.service.GatewayURL, w.client, vmid)
			if err != nil {
				return err
			}
			if err := c.makeMachine(ctx); err != nil {
				return err
			}
			if late, err = w.order(ctx, vmid, "OPS-126: scale down worker-1"); err != nil {
				return err
			}
			if atGateway, err = playIncident(ctx, w.sim, c); err != nil {
				return err
			}
			w.show.say("at the gateway: %d deletes, %d accepted, %d refused", atGateway.deletes(), atGateway.accepted, atGateway.refused)
			w.show.answer("the last delete", atGateway.last)
			if refused, err = w.refusedAttempts(ctx, vmid); err != nil {
				return err
			}
			if len(refused) > 0 {
				c := refused[0]
				w.show.say("writ changes ls --outcome refused lists %d rows like this one:", len(refused))
				w.show.say("%s!%s from %s, %s: %s %s", c.User, c.Token, c.Address, c.Outcome, c.Method, c.Path)
			}
			w.row(fmt.Sprintf("at the gateway: the same %d deletes", atGateway.deletes()),
				fmt.Sprintf("%d accepted, %d refused", atGateway.accepted, atGateway.refused), w.effectsText())

			// People can be late too.
			writ, err := w.seal(late, "bob", "carol")
			if err != nil {
				return err
			}
			before := len(w.effects())
			got, err := w.deliver(ctx, late.Intent(), writ)
			if err != nil {
				return err
			}
			w.show.answer("a late writ for worker-1", got)
			w.row("a writ for \"worker-1\", too late", decisionText(got), w.effectsSince(before))
			return nil
		},
		claims: func(ctx context.Context, w *world) ([]claim, error) {
			ops, err := w.opsOnRecord(ctx)
			if err != nil {
				return nil, err
			}
			o := ops[late.Nonce]
			ended := o.State.String()
			if o.Failed != nil {
				ended = fmt.Sprintf("%s, effect %s, sent: %t", o.Failed.Kind, o.Failed.Effect, o.Launching != nil)
			}
			var ordered []string // under the standing order
			for _, o := range ops {
				if o.Started != nil && o.Started.Standing != nil && o.Started.Standing.Order == standing {
					ordered = append(ordered, o.State.String())
				}
			}
			return []claim{
				claimEqual("without writ, 11 machines that belonged to other people were destroyed", atHost.lost, lateDeletes),
				claimEqual("at the gateway the controller's own machine was destroyed exactly once", w.destroyed(atGateway.own), 1),
				w.claimAlive("THE NEXT MACHINE SURVIVED, and nothing ever touched it", atGateway.next).main(),
				claimEqual("the host was asked to destroy VM 107 once", w.deleteRequests(vmid), 1),
				claimEqual("the 11 refused deletes are on record, with user, address and reason", len(refused), lateDeletes),
				claimEqual("the ledger holds one op under the standing order", fmt.Sprint(ordered),
					fmt.Sprint([]string{op.StateSucceeded.String()})),
				claimEqual("the late writ failed its last check, so no call was sent", ended, "precondition, effect none, sent: false"),
			}, nil
		},
	}
}

// refusedAttempts returns the recorded refusals for a guest that name user, address and reason.
func (w *world) refusedAttempts(ctx context.Context, vmid int) (all []*ops.ChangeItem, _ error) {
	var page ops.Activity
	_, err := w.call(ctx, http.MethodGet, fmt.Sprintf("/v1/activity?outcome=refused&vmid=%d", vmid), w.token, nil, &page)
	for _, item := range page.Items {
		c := item.Change
		if c == nil {
			continue
		}
		if c.User != "" && c.Address != "" && c.Reason != "" {
			all = append(all, c)
		}
	}
	return all, err
}

// An incident is what happened to a controller's machine, and to later ones with its VMID.
type incident struct {
	own, next         pvesim.Guest // the controller's machine, and the newest that got its number
	accepted, refused int          // of the deletes
	last              answer       // to a delete
	lost              int          // machines of others that were destroyed
}

func (i incident) deletes() int { return i.accepted + i.refused }

// playIncident lets a controller delete its machine repeatedly. When the VMID is free, the next machine gets
// it, as Proxmox VE does by default.
func playIncident(ctx context.Context, sim *pvesim.Sim, c controller) (i incident, err error) {
	var made bool
	if i.own, made = sim.Guest(c.vmid); !made {
		return i, errors.New("the simulated host did not make the controller's machine")
	}

	for range 1 + lateDeletes {
		if _, taken := sim.Guest(c.vmid); !taken {
			i.next, err = sim.AddGuest(pvesim.Guest{
				VMID:  c.vmid,
				Node:  i.own.Node,
				Name:  "payments-db",
				Disks: []string{"local-lvm:8"},
				MACs:  []string{""},
			})
			if err != nil {
				return i, err
			}
			if !slices.Equal(i.next.Disks, i.own.Disks) {
				return i, errors.New("the simulated host gave the new disk another name than the old one had: the scene shows nothing")
			}
		}

		got, err := c.remove(ctx)
		if err != nil {
			return i, err
		}
		i.last = got.answer()
		if got.code == http.StatusOK {
			i.accepted++
		} else {
			i.refused++
		}
		if err := c.await(ctx, got); err != nil {
			return i, err
		}
	}

	for _, e := range sim.Effects() {
		if e.Kind == cluster.GuestDestroyed && e.VMID == c.vmid && e.Instance != i.own.Instance {
			i.lost++
		}
	}
	return i, nil
}

// withoutWrit plays the incident against a separate simulated host. This also shows that the host's account
// would reveal a failure of writ.
func (w *world) withoutWrit(ctx context.Context, vmid int) (i incident, err error) {
	sim, err := pvesim.New(pvesim.Options{Seed: 2}) // tasks are over before they are answered
	if err != nil {
		return i, err
	}
	defer sim.Close()
	server, err := sim.Start(pvesim.Listen{Addr: "127.0.0.1:0", Plain: true})
	if err != nil {
		return i, err
	}
	defer func() { err = errors.Join(err, server.Close()) }()
	c, err := addController(sim, server.URL, w.client, vmid)
	if err != nil {
		return i, err
	}
	if err := c.makeMachine(ctx); err != nil {
		return i, err
	}
	return playIncident(ctx, sim, c)
}

// letDestroyItsOwn adds a standing order for the controller's own machines.
func (w *world) letDestroyItsOwn(ctx context.Context) (op.Nonce, error) {
	now := w.show.now().UTC().Truncate(time.Second)
	s := signedop.StandingOrder{
		Version:     signedop.StandingOrderVersion,
		Nonce:       writfile.NewNonce(),
		Audience:    w.site.Audience(),
		Client:      controllerID,
		Classes:     []op.Class{op.GuestDestroy},
		Only:        signedop.Only{Own: true},
		Limits:      []signedop.Limit{{Ops: 20, Per: "1h"}},
		Role:        "engineer",
		RequestedBy: "alice",
		Reason:      "OPS-125: the controller scales down automatically",
		NotBefore:   now,
		ExpiresAt:   now.AddDate(0, 0, 90), // the page warns of an order that expires soon
	}

	signed, err := signedop.SealStandingOrder(s, w.signers("bob", "carol")...)
	if err != nil {
		return "", err
	}

	var got struct{ Nonce, Reason, Detail string }
	if _, err := w.call(ctx, http.MethodPost, "/v1/standing", w.token, map[string][]byte{"envelope": signed}, &got); err != nil {
		return "", err
	}
	if got.Nonce != string(s.Nonce) {
		return "", fmt.Errorf("the standing order was refused: %s: %s", got.Reason, got.Detail)
	}
	return s.Nonce, nil
}
