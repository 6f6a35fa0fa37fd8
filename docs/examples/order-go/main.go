// Order-go requests a guest's removal, signs it and waits. It only needs the standard library.
//
//	WRIT_URL=… WRIT_TOKEN=… order-go KEY.pem qemu|lxc VMID NAME
package main

import (
	"bytes"
	"cmp"
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
)

type object = map[string]any

func main() {
	if len(os.Args) != 5 {
		log.Fatal("usage: order-go KEY.pem qemu|lxc VMID NAME")
	}
	key, fingerprint := readKey(os.Args[1])
	guestType, vmid, name := os.Args[2], json.Number(os.Args[3]), os.Args[4]

	// Request. Proxmox VE reuses numbers, so name the guest that you mean.
	var request struct {
		Nonce    string
		Document []byte
	}
	intent := object{"class": "guest-destroy", "target": object{"guest": object{"type": guestType, "vmid": vmid}}}
	call("/v1/requests", object{"intent": intent, "expect": object{"name": name}, "reason": "trying the API"}, &request)

	// Sign. Read the document first, because the signature authorizes whatever it says.
	var doc struct {
		Class  string
		Target struct{ Guest struct{ VMID json.Number } }
		Expect struct{ Name string }
	}
	check(json.Unmarshal(request.Document, &doc))
	if doc.Class != intent["class"] || doc.Target.Guest.VMID != vmid || doc.Expect.Name != name {
		log.Fatalf("this is not what was requested: %s", request.Document)
	}
	const kind = "application/vnd.writ.op.v1+json"
	signature := ed25519.Sign(key, fmt.Appendf(nil, "DSSEv1 %d %s %d %s", len(kind), kind, len(request.Document), request.Document))
	call("/v1/requests/"+request.Nonce+"/signatures", object{"key": fingerprint, "signature": signature}, &request)

	// Wait. Each call returns at the next change, or after a minute.
	for seen := "none"; ; {
		var order struct {
			Phase, Outcome, Why, Version string
			WaitsFor                     string `json:"waits_for"`
		}
		call("/v1/orders/"+request.Nonce+"?wait=1m&seen="+seen, nil, &order)
		fmt.Println(order.Phase, cmp.Or(order.Outcome, order.WaitsFor), order.Why)
		switch {
		case order.Outcome == "succeeded":
			return
		case order.Phase == "ended", order.Phase == "stranded":
			os.Exit(1)
		}
		seen = order.Version
	}
}

// call sends a POST if there is a body, and otherwise a GET.
func call(path string, body object, answer any) {
	method, sent := http.MethodGet, new(bytes.Buffer)
	if body != nil {
		method = http.MethodPost
		check(json.NewEncoder(sent).Encode(body))
	}
	r, err := http.NewRequest(method, os.Getenv("WRIT_URL")+path, sent)
	check(err)
	r.Header.Set("Authorization", "Bearer "+os.Getenv("WRIT_TOKEN"))
	r.Header.Set("Content-Type", "application/json")
	reply, err := http.DefaultClient.Do(r)
	check(err)
	defer reply.Body.Close()
	text, err := io.ReadAll(reply.Body)
	if check(err); reply.StatusCode >= http.StatusMultipleChoices {
		log.Fatal(string(text))
	}
	check(json.Unmarshal(text, answer))
}

// readKey returns a private key, and its fingerprint as OpenSSH computes it.
func readKey(path string) (key ed25519.PrivateKey, fingerprint string) {
	text, err := os.ReadFile(path) //nolint:gosec // the user names the file
	check(err)
	if block, _ := pem.Decode(text); block != nil {
		parsed, _ := x509.ParsePKCS8PrivateKey(block.Bytes)
		key, _ = parsed.(ed25519.PrivateKey)
	}
	if key == nil {
		log.Fatal("the key must come from: openssl genpkey -algorithm ed25519")
	}
	sum := sha256.Sum256(append([]byte("\x00\x00\x00\x0bssh-ed25519\x00\x00\x00\x20"), key[ed25519.SeedSize:]...))
	return key, "SHA256:" + base64.RawStdEncoding.EncodeToString(sum[:])
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
