//go:build slow || long

package inprocess_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/luthermonson/go-proxmox"

	"github.com/writ-pve/writ/cmd/writ/inprocess"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}

// A writ takes effect once, however often the program runs it.
func Example() {
	defer install()() // in production, use writ init and writ sign

	ctx := context.Background()
	service := must(inprocess.Open(ctx, "writ.yaml", inprocess.Options{}))
	defer service.Close()
	web1 := op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 100}}
	intent := op.Intent{Class: op.GuestDestroy, Target: web1}
	for range 2 {
		result := service.RunJob(ctx, intent, must(os.ReadFile("web-1.writ")), inprocess.Send)
		fmt.Println(result.Executed, result.AlreadyApplied, result.Err)
	}

	for key, err := range service.AppliedKeys(ctx) {
		fmt.Println(must(key, err).State)
	}
	fmt.Println(len(must(service.RecoveryQueue(ctx))), "unfinished")
	// Output:
	// true false <nil>
	// false true <nil>
	// succeeded
	// 0 unfinished
}

// An executor on go-proxmox takes a snapshot, which needs no writ.
func ExampleExecutor() {
	defer install()() // in production, use writ init

	var clusterCA *x509.CertPool // from a copy of /etc/pve/pve-root-ca.pem
	ctx := context.Background()
	service := must(inprocess.Open(ctx, "writ.yaml", inprocess.Options{}))
	defer service.Close()
	web1 := op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 100}}
	snapshot := op.Intent{Class: op.SnapshotCreate, Target: web1, Params: op.Params{Snapshot: "nightly"}}
	result := service.RunJob(ctx, snapshot, nil, ownExecutor(clusterCA))
	fmt.Println(result.Decision.Reason, result.Executed, result.Err)
	// Output: benign true <nil>
}

// ownExecutor avoids the typed methods of go-proxmox. VirtualMachine.Delete first reads the guest, which the attempt's token may not do,
// and a snapshot's Rollback can't send start.
func ownExecutor(clusterCA *x509.CertPool) inprocess.Executor {
	// Without reused connections and redirects, net/http sends a call once.
	once := &http.Client{
		Transport:     &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: clusterCA}},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return func(ctx context.Context, call inprocess.Call) (upid string, err error) {
		if call.Secret == "" { // such as the wipe of a disk
			return inprocess.Send(ctx, call)
		}
		pve := proxmox.NewClient("", proxmox.WithHTTPClient(once), proxmox.WithAPIToken(call.TokenID, call.Secret))
		err = pve.Req(ctx, call.Method, call.URL, nil, &upid)
		if errors.As(err, new(*tls.CertificateVerificationError)) {
			err = fmt.Errorf("%w: %w", inprocess.ErrNotSent, err)
		}
		return upid, err
	}
}

// An agent runs in place of writ serve, and delivers a writ until the result is final.
func Example_agent() {
	defer install()() // in production, use writ setup and writ sign

	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP) // otherwise systemctl reload ends the program
	defer signal.Stop(hangups)
	service := must(inprocess.Open(ctx, "writ.yaml", inprocess.Options{}))
	defer service.Close()
	go reloadOn(ctx, hangups, service)

	intent := op.Intent{Class: op.GuestDestroy, Target: op.Target{Guest: &op.Guest{Type: op.QEMU, VMID: 100}}}
	result := deliver(ctx, service, intent, must(os.ReadFile("web-1.writ")))
	if f := result.Answer.Failure; f != nil && f.Effect != op.EffectNone {
		log.Print("the guest may be damaged: ", f.Message)
	}
	fmt.Println(result.Executed, result.Err)
	// Output: true <nil>
}

func reloadOn(ctx context.Context, hangups <-chan os.Signal, service *inprocess.Service) {
	for {
		select {
		case <-hangups:
			if err := service.ReloadPolicy(ctx); err != nil {
				log.Print(err)
			}
		case <-service.Done():
			return
		}
	}
}

// deliver backs off, because the ledger records every attempt.
func deliver(ctx context.Context, service *inprocess.Service, intent op.Intent, writ []byte) inprocess.JobResult {
	for pause := 5 * time.Second; ; pause = min(2*pause, 10*time.Minute) {
		result := service.RunJob(ctx, intent, writ, inprocess.Send)
		reason := result.Decision.Reason
		isRefused := !result.Decision.Allowed && reason != ""
		isEarly := reason == gate.NotYetValid || reason == gate.TooEarly
		if result.Err == nil || (isRefused && !isEarly) {
			return result
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return result
		case <-service.Done():
			return result
		}
	}
}
