package esdb_test

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/esdb"
	"github.com/writ-pve/writ/adapters/esdbserver/esdbservertest"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/internal/slowtest"
)

// TestContractOnADatabase runs the contract's tests against a strict server or, if WRIT_TEST_ESDB holds a
// connection string, against that database. The test binary needs no other files:
//
//	go test -c -o esdb.test ./adapters/esdb
//	WRIT_TEST_ESDB='esdb://node:2113?tlsCAFile=/ca.crt' WRIT_TEST_ESDB_USER=writ WRIT_TEST_ESDB_PASSWORD_FILE=/writ.password \
//	  ./esdb.test -test.run TestContractOnADatabase -test.v
func TestContractOnADatabase(t *testing.T) {
	if os.Getenv("WRIT_TEST_ESDB") == "" {
		slowtest.OnlyInCI(t)
	}
	t.Parallel()
	o := esdb.Options{Connection: esdb.Secret(os.Getenv("WRIT_TEST_ESDB")), Username: os.Getenv("WRIT_TEST_ESDB_USER")}
	if file := os.Getenv("WRIT_TEST_ESDB_PASSWORD_FILE"); file != "" {
		password, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		o.Password = esdb.Secret(strings.TrimRight(string(password), "\r\n"))
	}
	if o.Connection == "" {
		behind := storetest.NewMemory("0000000000000000").Served()
		addr, _ := serveConfig(t, esdbservertest.Strict(behind, esdbservertest.Options{Delay: time.Millisecond}), "")
		o = options(addr)
	}
	if err := esdb.Create(t.Context(), o, ledgerID); err != nil && !errors.Is(err, esdb.ErrExists) {
		t.Fatal(err)
	}
	runContract(t, o)
}
