// Order-go requests a guest's removal, signs it and waits.
//
//	WRIT_URL=… WRIT_TOKEN=… order-go KEY.pem qemu|lxc VMID NAME
package main

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"os"
	"strconv"

	"github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
)

func main() {
	if len(os.Args) != 5 {
		log.Fatal("usage: order-go KEY.pem qemu|lxc VMID NAME")
	}
	ctx := context.Background() //nolint:forbidigo // this is a program of its own
	c := client.Client{URL: os.Getenv("WRIT_URL"), Token: os.Getenv("WRIT_TOKEN")}
	key := must(client.ReadKey(os.Args[1]))
	removal := client.Removal(os.Args[2], must(strconv.Atoi(os.Args[3])), os.Args[4], "trying the API")

	made := must(c.Request(ctx, removal))
	must(c.Sign(ctx, made, removal, key))
	must(c.Wait(ctx, made.Nonce, func(o requests.Order) {
		fmt.Println(o.Phase, cmp.Or(string(o.Outcome), string(o.WaitsFor)), o.Why)
	}))
}

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}
