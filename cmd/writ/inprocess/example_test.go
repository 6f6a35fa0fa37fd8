package inprocess_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log"
	"net/http"
	"os"

	"github.com/luthermonson/go-proxmox"

	"github.com/writ-pve/writ/cmd/writ/inprocess"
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

	var clusterCA *x509.CertPool // from /etc/pve/pve-root-ca.pem
	// Without reused connections and redirects, net/http sends a call once.
	once := &http.Client{
		Transport:     &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: clusterCA}},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	exec := func(ctx context.Context, call inprocess.Call) (upid string, err error) {
		if call.Secret == "" { // such as the wipe of a disk
			return inprocess.Send(ctx, call)
		}
		pve := proxmox.NewClient("", proxmox.WithHTTPClient(once), proxmox.WithAPIToken(call.TokenID, call.Secret))
		err = pve.Req(ctx, call.Method, call.URL, nil, &upid)
		return upid, err
	}

	ctx := context.Background()
	service := must(inprocess.Open(ctx, "writ.yaml", inprocess.Options{}))
	defer service.Close()
	web1 := op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 100}}
	snapshot := op.Intent{Class: op.SnapshotCreate, Target: web1, Params: op.Params{Snapshot: "nightly"}}
	result := service.RunJob(ctx, snapshot, nil, exec)
	fmt.Println(result.Decision.Reason, result.Executed, result.Err)
	// Output: benign true <nil>
}
