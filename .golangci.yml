# golangci-lint v2.15.0. Only linters that find mistakes, and import rules (depguard). Linters for
# length, complexity or white space would cause splits in the wrong places.
version: "2"

run:
  timeout: 10m
  tests: true

issues:
  max-issues-per-linter: 0
  max-same-issues: 0

formatters:
  enable: [gofumpt]
  settings:
    gofumpt:
      module-path: github.com/writ-pve/writ
      extra-rules: false

linters:
  default: none
  enable:
    - asciicheck
    - bidichk
    - bodyclose
    - containedctx
    - contextcheck
    - depguard
    - durationcheck
    - errcheck
    - errorlint
    - exhaustive
    - forbidigo
    - gochecknoinits
    - gosec
    - govet
    - ineffassign
    - misspell
    - nilerr
    - nolintlint
    - revive
    - sloglint
    - staticcheck
    - thelper
    - unconvert
    - unused
    - usetesting
    - wastedassign

  settings:
    errcheck:
      check-type-assertions: true
      exclude-functions:
        # Closing a file after reading can't lose data.
        - (io.Closer).Close
        - (*os.File).Close
        - (*os.Root).Close
        - (github.com/cockroachdb/pebble/v2/vfs.File).Close
        - (*github.com/cockroachdb/pebble/v2.Iterator).Close
        # An error means that the terminal is gone.
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
    errorlint:
      # Only wrap errors with %w if callers may inspect them.
      errorf: false
    exhaustive:
      # A default case must not hide a missing state, reason or class.
      default-signifies-exhaustive: false
      # Enums of libraries may grow.
      only-types: [^github.com/writ-pve/writ/]
    forbidigo:
      analyze-types: true
      forbid:
        - pattern: ^time\.Now$
          msg: time is a parameter here
        - pattern: ^time\.Sleep$
          msg: wait for what you wait for, with a timer that ctx can end
        - pattern: ^context\.(Background|TODO)$
          msg: take the caller's context
    gosec:
      excludes:
        - G104 # covered by errcheck
        - G115 # revisions come from indexes, which fit
    govet:
      enable-all: true
      disable:
        - fieldalignment
        - shadow
    nolintlint:
      require-explanation: true
      require-specific: true
      allow-unused: false
    revive:
      rules:
        - name: blank-imports
        - name: context-as-argument
        - name: context-keys-type
        - name: dot-imports
        - name: error-naming
        - name: error-return
        - name: errorf
        - name: exported
          arguments: [disableChecksOnConstants]
        - name: increment-decrement
        - name: package-comments
        - name: range
        - name: receiver-naming
        - name: superfluous-else
        - name: unreachable-code
        - name: unexported-return
        - name: var-naming
    sloglint:
      no-global: all
      no-mixed-args: true
      key-naming-case: snake
    staticcheck:
      # S1005 contradicts errcheck about `_ = <-ended`.
      # QF is only about style.
      checks: [all, -ST1003, -S1005, "-QF*"]
    thelper:
      test: {first: true, name: false, begin: false}
      benchmark: {first: true, name: false, begin: false}
      tb: {first: true, name: false, begin: false}
      fuzz: {first: true, name: false, begin: false}
    usetesting:
      os-temp-dir: true

    # Allowed imports. Entries are prefixes, or exact with a $ at the end. A strict list rejects what it
    # doesn't allow. In a lax list, and if both lists match, the longer entry wins.
    depguard:
      rules:
        # --- domain: rules. No network, no disk, no adapter, no projection.
        domain-op:
          list-mode: strict
          files: ["**/domain/op/**", "!$test"]
          allow:
            - $gostd
            - github.com/writ-pve/writ/domain/class$
            - github.com/writ-pve/writ/domain/op$
            - github.com/looplab/fsm$
            - github.com/go-json-experiment/json
          deny: &pure
            - {pkg: net$, desc: domain does no I/O}
            - {pkg: net/http, desc: domain does no I/O}
            - {pkg: net/rpc, desc: domain does no I/O}
            - {pkg: net/smtp, desc: domain does no I/O}
            - {pkg: os, desc: domain does no I/O}
            - {pkg: syscall, desc: domain does no I/O}
            - {pkg: database/sql, desc: domain does no I/O}
            - {pkg: log, desc: "domain does not log, except for engine (log/slog)"}
            - &json {pkg: encoding/json, desc: "it takes what it does not know for nothing: use github.com/go-json-experiment/json"}
        domain-signedop:
          list-mode: strict
          files: ["**/domain/signedop/**", "!$test"]
          allow:
            - $gostd
            - github.com/writ-pve/writ/domain/class$
            - github.com/writ-pve/writ/domain/op$
            - github.com/writ-pve/writ/domain/signedop$
            - github.com/go-json-experiment/json
            - github.com/hiddeco/sshsig$
            - golang.org/x/crypto/ssh$
            - github.com/secure-systems-lab/go-securesystemslib/dsse$
          deny: *pure
        domain-gate:
          list-mode: strict
          files: ["**/domain/gate/**", "!$test"]
          allow:
            - $gostd
            - github.com/writ-pve/writ/domain/class$
            - github.com/writ-pve/writ/domain/op$
            - github.com/writ-pve/writ/domain/shorten$
            - github.com/writ-pve/writ/domain/signedop$
            - github.com/writ-pve/writ/domain/timespan$
            - github.com/go-json-experiment/json
          deny: *pure
        domain-eventstore:
          list-mode: strict
          files: ["**/domain/eventstore/**", "!$test"]
          allow:
            - $gostd
            - github.com/writ-pve/writ/domain/eventstore$
          deny: *pure
        domain-engine:
          list-mode: strict
          files: ["**/domain/engine/*.go", "!$test"]
          allow:
            - $gostd
            - github.com/writ-pve/writ/domain/class$
            - github.com/writ-pve/writ/domain/op$
            - github.com/writ-pve/writ/domain/signedop$
            - github.com/writ-pve/writ/domain/gate$
            - github.com/writ-pve/writ/domain/eventstore$
            - github.com/writ-pve/writ/domain/bin$
            - github.com/writ-pve/writ/domain/engine/
          deny: &engine
            - {pkg: net$, desc: domain does no I/O}
            - {pkg: net/http, desc: domain does no I/O}
            - {pkg: net/rpc, desc: domain does no I/O}
            - {pkg: net/smtp, desc: domain does no I/O}
            - {pkg: os, desc: domain does no I/O}
            - {pkg: syscall, desc: domain does no I/O}
            - {pkg: database/sql, desc: domain does no I/O}
            - {pkg: log$, desc: use log/slog}
            - *json

        # The engine's parts don't import the engine. Job and leadership are independent, and recovery
        # uses both.
        engine-ports:
          list-mode: strict
          files: ["**/domain/engine/host/**", "!$test"]
          allow:
            - $gostd
            - github.com/writ-pve/writ/domain/op$
          deny: *engine
        engine-alone:
          list-mode: strict
          files: ["**/domain/engine/timing/**", "**/domain/engine/suspension/**", "**/domain/engine/targetlock/**", "!$test"]
          allow: [$gostd]
          deny: *engine
        engine-ledger:
          list-mode: strict
          files: ["**/domain/engine/ledger/**", "!$test"]
          allow:
            - $gostd
            - github.com/writ-pve/writ/domain/op$
            - github.com/writ-pve/writ/domain/shorten$
            - github.com/writ-pve/writ/domain/gate$
            - github.com/writ-pve/writ/domain/eventstore$
          deny: *engine
        engine-precondition:
          list-mode: strict
          files: ["**/domain/engine/precondition/**", "!$test"]
          allow:
            - $gostd
            - github.com/writ-pve/writ/domain/class$
            - github.com/writ-pve/writ/domain/op$
            - github.com/writ-pve/writ/domain/signedop$
          deny: *engine
        engine-job:
          list-mode: strict
          files: ["**/domain/engine/job/**", "!$test"]
          allow:
            - $gostd
            - github.com/writ-pve/writ/domain/op$
            - github.com/writ-pve/writ/domain/signedop$
            - github.com/writ-pve/writ/domain/gate$
            - github.com/writ-pve/writ/domain/eventstore$
            - github.com/writ-pve/writ/domain/bin$
            - github.com/writ-pve/writ/domain/engine/host$
            - github.com/writ-pve/writ/domain/engine/ledger$
            - github.com/writ-pve/writ/domain/engine/precondition$
            - github.com/writ-pve/writ/domain/engine/timing$
          deny: *engine
        engine-leadership:
          list-mode: strict
          files: ["**/domain/engine/leadership/**", "!$test"]
          allow:
            - $gostd
            - github.com/writ-pve/writ/domain/op$
            - github.com/writ-pve/writ/domain/eventstore$
            - github.com/writ-pve/writ/domain/engine/ledger$
            - github.com/writ-pve/writ/domain/engine/suspension$
            - github.com/writ-pve/writ/domain/engine/timing$
          deny: *engine
        engine-rollback:
          list-mode: strict
          files: ["**/domain/engine/rollback/**", "!$test"]
          allow:
            - $gostd
            - github.com/writ-pve/writ/domain/op$
            - github.com/writ-pve/writ/domain/gate$
            - github.com/writ-pve/writ/domain/eventstore$
            - github.com/writ-pve/writ/domain/engine/host$
            - github.com/writ-pve/writ/domain/engine/leadership$
            - github.com/writ-pve/writ/domain/engine/ledger$
            - github.com/writ-pve/writ/domain/engine/suspension$
            - github.com/writ-pve/writ/domain/engine/timing$
          deny: *engine
        engine-recovery:
          list-mode: strict
          files: ["**/domain/engine/recovery/**", "!$test"]
          allow:
            - $gostd
            - github.com/writ-pve/writ/domain/op$
            - github.com/writ-pve/writ/domain/signedop$
            - github.com/writ-pve/writ/domain/eventstore$
            - github.com/writ-pve/writ/domain/engine/host$
            - github.com/writ-pve/writ/domain/engine/job$
            - github.com/writ-pve/writ/domain/engine/leadership$
            - github.com/writ-pve/writ/domain/engine/ledger$
            - github.com/writ-pve/writ/domain/engine/rollback$
            - github.com/writ-pve/writ/domain/engine/suspension$
            - github.com/writ-pve/writ/domain/engine/targetlock$
            - github.com/writ-pve/writ/domain/engine/timing$
          deny: *engine
        engine-tests:
          list-mode: strict
          files: ["**/domain/engine/enginetest/**", "**/domain/engine/modelcheck/**", "!$test"]
          allow:
            - $gostd
            - github.com/writ-pve/writ/domain/class$
            - github.com/writ-pve/writ/domain/op$
            - github.com/writ-pve/writ/domain/op/optest$
            - github.com/writ-pve/writ/domain/signedop$
            - github.com/writ-pve/writ/domain/gate$
            - github.com/writ-pve/writ/domain/engine/precondition$
          deny: *engine
        # Users of the engine.
        domain-requests:
          list-mode: strict
          files: ["**/domain/bin/**", "**/domain/hosttest/**", "**/domain/journal/**", "**/domain/request/**", "**/domain/notice/**", "**/domain/outside/**", "**/domain/seal/**", "**/domain/settlement/**", "**/domain/signin/**", "**/domain/standing/**", "**/domain/client/**", "**/domain/feature/**", "!$test"]
          allow: [$gostd, github.com/writ-pve/writ/domain, github.com/go-json-experiment/json, github.com/looplab/fsm$]
          deny: *engine
        domain-new:
          list-mode: strict
          files:
            - "**/domain/**"
            - "!$test"
            - "!**/domain/op/**"
            - "!**/domain/signedop/**"
            - "!**/domain/gate/**"
            - "!**/domain/eventstore/**"
            - "!**/domain/engine/**"
            - "!**/domain/bin/**"
            - "!**/domain/hosttest/**"
            - "!**/domain/journal/**"
            - "!**/domain/request/**"
            - "!**/domain/notice/**"
            - "!**/domain/outside/**"
            - "!**/domain/seal/**"
            - "!**/domain/settlement/**"
            - "!**/domain/signin/**"
            - "!**/domain/standing/**"
            - "!**/domain/client/**"
            - "!**/domain/feature/**"
          allow: [$gostd]
          deny: *pure
        domain-tests:
          list-mode: lax
          files: ["**/domain/**_test.go"]
          deny:
            - {pkg: github.com/writ-pve/writ/adapters, desc: domain knows no adapter}
            - {pkg: github.com/writ-pve/writ/projections, desc: domain knows no projection}
            - {pkg: github.com/writ-pve/writ/cmd, desc: don't import cmd}
            - *json

        # --- projections: read the ledger. They import domain, but neither adapters nor each other.
        projections:
          list-mode: strict
          files: ["**/projections/*.go", "!$test"]
          allow: [$gostd, github.com/writ-pve/writ/domain]
          deny: &reader
            - {pkg: net$, desc: a projection does no I/O of its own}
            - {pkg: net/http, desc: a projection does no I/O of its own}
            - {pkg: os, desc: a projection does no I/O of its own}
            - {pkg: database/sql, desc: a projection does no I/O of its own}
            - {pkg: log$, desc: use log/slog}
            - {pkg: github.com/writ-pve/writ/domain/eventstore/storetest, desc: for tests only}
            - *json
        projections-each:
          list-mode: strict
          files: ["**/projections/*/**", "!**/projections/audit/**", "!$test"]
          allow: [$gostd, github.com/writ-pve/writ/domain, github.com/writ-pve/writ/projections$]
          deny: *reader
        projections-audit:
          list-mode: strict
          files: ["**/projections/audit/**", "!$test"]
          allow: [$gostd, github.com/writ-pve/writ/domain, github.com/writ-pve/writ/projections$, github.com/writ-pve/writ/projections/audit]
          deny: *reader
        audit-alone:
          list-mode: lax
          files: ["**/projections/audit/**", "!$test"]
          deny: [{pkg: github.com/writ-pve/writ/domain/class, desc: "the auditor knows the classes by itself (projections/audit/launch), or both would agree on the same mistake"}]
        projections-tests:
          list-mode: lax
          files: ["**/projections/**_test.go"]
          deny:
            - {pkg: github.com/writ-pve/writ/adapters, desc: projections know no adapter}
            - {pkg: github.com/writ-pve/writ/cmd, desc: don't import cmd}

        # --- adapters: one technology each. They don't import each other.
        adapter-pebblestore:
          list-mode: lax
          files: ["**/adapters/pebblestore/**"]
          allow: [github.com/writ-pve/writ/adapters/pebblestore, github.com/writ-pve/writ/domain/eventstore, github.com/writ-pve/writ/domain/clocktest$, github.com/writ-pve/writ/internal/golden$]
          deny: &alone
            - {pkg: github.com/writ-pve/writ, desc: an adapter knows the port it serves and no other adapter; they meet in cmd/writ}
        adapter-pebbleviews:
          list-mode: lax
          files: ["**/adapters/pebbleviews/**", "!$test"]
          allow: [github.com/writ-pve/writ/adapters/pebbleviews, github.com/writ-pve/writ/adapters/pebblestore/failstop$, github.com/writ-pve/writ/projections$]
          deny: *alone
        adapter-pebbleviews-tests:
          list-mode: lax
          files: ["**/adapters/pebbleviews/*_test.go"]
          allow: [github.com/writ-pve/writ/adapters/pebbleviews, github.com/writ-pve/writ/projections, github.com/writ-pve/writ/domain]
          deny: *alone
        adapter-esdb:
          list-mode: lax
          files: ["**/adapters/esdb/**", "!$test"]
          allow: [github.com/writ-pve/writ/adapters/esdb/, github.com/writ-pve/writ/adapters/esdb$, github.com/writ-pve/writ/domain/eventstore]
          deny: *alone
        adapter-esdb-tests:
          list-mode: lax
          files: ["**/adapters/esdb/**_test.go"]
          allow: [github.com/writ-pve/writ/adapters/esdb/, github.com/writ-pve/writ/adapters/esdb$, github.com/writ-pve/writ/adapters/esdbserver, github.com/writ-pve/writ/adapters/pebblestore$, github.com/writ-pve/writ/domain/eventstore]
          deny:
            - {pkg: github.com/writ-pve/writ, desc: "the other end of the wire may be used to test this adapter, and nothing else"}
        adapter-proxmox:
          list-mode: lax
          files: ["**/adapters/proxmox/**", "!$test", "!**/proxmoxtest/**"]
          allow: [github.com/writ-pve/writ/adapters/proxmox, github.com/writ-pve/writ/domain/class$, github.com/writ-pve/writ/domain/op$, github.com/writ-pve/writ/domain/engine/host$, github.com/writ-pve/writ/domain/engine/precondition$, github.com/writ-pve/writ/domain/outside$, github.com/writ-pve/writ/domain/shorten$]
          deny: *alone
        adapter-proxmox-tests:
          list-mode: lax
          files: ["**/adapters/proxmox/**_test.go", "**/proxmoxtest/**"]
          allow: [github.com/writ-pve/writ/adapters/proxmox, github.com/writ-pve/writ/adapters/pvesim, github.com/writ-pve/writ/domain, github.com/writ-pve/writ/internal/golden$]
          deny:
            - {pkg: github.com/writ-pve/writ, desc: "of the adapters, only the simulator may be used to test this one"}
        adapter-pvesim:
          list-mode: lax
          files: ["**/adapters/pvesim/**"]
          allow: [github.com/writ-pve/writ/adapters/pvesim, github.com/writ-pve/writ/domain/clocktest$, github.com/writ-pve/writ/internal/golden$]
          deny:
            - {pkg: github.com/writ-pve/writ, desc: "the simulator shares nothing with what it tests, or both would agree on the same mistake"}
        adapter-highwater:
          list-mode: lax
          files: ["**/adapters/highwater/**"]
          allow: [github.com/writ-pve/writ/adapters/highwater, github.com/writ-pve/writ/domain/engine/rollback$, github.com/writ-pve/writ/domain/eventstore$, github.com/writ-pve/writ/internal/golden$]
          deny: *alone
        adapter-changefiles:
          list-mode: lax
          files: ["**/adapters/changefiles/**", "!$test"]
          allow: [github.com/writ-pve/writ/adapters/changefiles, github.com/writ-pve/writ/domain/change$]
          deny: *alone
        adapter-notify:
          list-mode: lax
          files: ["**/adapters/notify/**"]
          allow: [github.com/writ-pve/writ/adapters/notify, github.com/writ-pve/writ/domain/notice$, github.com/writ-pve/writ/domain/shorten$]
          deny: *alone
        adapter-tracing:
          list-mode: lax
          files: ["**/adapters/tracing/**"]
          allow: [github.com/writ-pve/writ/adapters/tracing, github.com/writ-pve/writ/domain/class$, github.com/writ-pve/writ/domain/engine$, github.com/writ-pve/writ/domain/engine/job$, github.com/writ-pve/writ/domain/eventstore$, github.com/writ-pve/writ/domain/op$]
          deny: *alone
        adapter-httpapi:
          list-mode: lax
          files: ["**/adapters/httpapi/**"]
          allow: [github.com/writ-pve/writ/adapters/httpapi, github.com/writ-pve/writ/domain, github.com/writ-pve/writ/projections, github.com/writ-pve/writ/internal/golden$]
          deny: *alone
        adapter-esdbserver:
          list-mode: lax
          files: ["**/adapters/esdbserver/**"]
          allow: [github.com/writ-pve/writ/adapters/esdbserver, github.com/writ-pve/writ/domain, github.com/writ-pve/writ/projections]
          deny: *alone
        adapter-gateway:
          list-mode: lax
          files: ["**/adapters/gateway/**", "!$test"]
          allow: [github.com/writ-pve/writ/adapters/gateway, github.com/writ-pve/writ/domain]
          deny: *alone
        adapter-gateway-tests:
          list-mode: lax
          files: ["**/adapters/gateway/**_test.go"]
          allow: [github.com/writ-pve/writ/adapters/gateway, github.com/writ-pve/writ/adapters/pvesim, github.com/writ-pve/writ/domain, github.com/writ-pve/writ/internal/golden$]
          deny:
            - {pkg: github.com/writ-pve/writ, desc: "of the adapters, only the simulator may be used to test this one"}
        adapter-new:
          list-mode: lax
          files:
            - "**/adapters/**"
            - "!**/adapters/changefiles/**"
            - "!**/adapters/gateway/**"
            - "!**/adapters/highwater/**"
            - "!**/adapters/notify/**"
            - "!**/adapters/pebblestore/**"
            - "!**/adapters/pebbleviews/**"
            - "!**/adapters/esdb/**"
            - "!**/adapters/esdbserver/**"
            - "!**/adapters/proxmox/**"
            - "!**/adapters/pvesim/**"
            - "!**/adapters/httpapi/**"
            - "!**/adapters/tracing/**"
          deny: *alone

        # --- only for tests.
        golden:
          list-mode: strict
          files: ["**/internal/golden/**", "!$test"]
          allow: [$gostd, github.com/rogpeppe/go-internal/diff$]
        behind-tests:
          list-mode: lax
          files: ["$all", "!$test"]
          deny:
            - {pkg: github.com/writ-pve/writ/internal/golden, desc: "it compares what a test got, and registers a flag"}
            - {pkg: github.com/writ-pve/writ/adapters/esdbserver/esdbservertest, desc: for tests only}
            - {pkg: github.com/writ-pve/writ/adapters/proxmox/proxmoxtest, desc: for tests only}

        # --- cmd/writ: commands import the program's parts, and these import what is below.
        cmd-tools:
          list-mode: lax
          files: ["**/cmd/writ/clock/**", "**/cmd/writ/console/**", "**/cmd/writ/files/**", "**/cmd/writ/keys/**", "**/cmd/writ/order/**", "**/cmd/writ/policyfile/**", "**/cmd/writ/spelling/**", "**/cmd/writ/strictyaml/**", "**/cmd/writ/textfile/**", "!$test"]
          allow: [github.com/writ-pve/writ/cmd/writ/clock$, github.com/writ-pve/writ/cmd/writ/console$, github.com/writ-pve/writ/cmd/writ/files$, github.com/writ-pve/writ/cmd/writ/keys$, github.com/writ-pve/writ/cmd/writ/policyfile$, github.com/writ-pve/writ/cmd/writ/spelling$, github.com/writ-pve/writ/cmd/writ/strictyaml$, github.com/writ-pve/writ/cmd/writ/textfile$]
          deny:
            - {pkg: github.com/writ-pve/writ/cmd, desc: "it knows neither the configuration nor the service: those use it"}
            - {pkg: github.com/writ-pve/writ/adapters, desc: it needs no adapter}
            - {pkg: github.com/writ-pve/writ/projections, desc: it needs no projection}
        cmd-service:
          list-mode: lax
          files: ["**/cmd/writ/config/**", "**/cmd/writ/eventserver/**", "**/cmd/writ/ledger/**", "**/cmd/writ/logging/**", "**/cmd/writ/pvehost/**", "**/cmd/writ/readmodels/**", "**/cmd/writ/service/**", "!$test"]
          deny:
            - {pkg: github.com/writ-pve/writ/cmd/writ/client, desc: "the service runs without it"}
            - {pkg: github.com/writ-pve/writ/cmd/writ/demo, desc: "the service runs without it"}
            - {pkg: github.com/writ-pve/writ/cmd/writ/doctor, desc: "the service runs without it"}
            - {pkg: github.com/writ-pve/writ/cmd/writ/simcluster, desc: "the service runs without it"}

        # --- libraries that only one package may import.
        behind-op:
          list-mode: lax
          files: ["$all", "!**/domain/op/**", "!**/domain/bin/**"]
          deny: [{pkg: github.com/looplab/fsm, desc: "state machines are asked through op.Transition and bin.Transition"}]
        behind-proxmox:
          list-mode: lax
          files: ["$all", "!$test", "!**/adapters/proxmox/api/**"]
          deny: [{pkg: github.com/luthermonson/go-proxmox, desc: "it is used in adapters/proxmox/api alone"}]
        behind-pebble:
          list-mode: lax
          files: ["$all", "!$test", "!**/adapters/pebblestore/**", "!**/adapters/pebbleviews/**"]
          deny: [{pkg: github.com/cockroachdb, desc: "it is used in adapters/pebblestore and adapters/pebbleviews alone"}]
        behind-tracing:
          list-mode: lax
          files: ["$all", "!$test", "!**/adapters/tracing/**"]
          deny: [{pkg: go.opentelemetry.io, desc: "it is used in adapters/tracing alone"}]

  exclusions:
    generated: strict
    warn-unused: false
    rules:
      # Comments are required, in any form.
      - linters: [revive]
        text: should be of the form
      # Only these may use the clock and create contexts. Tests sleep in synctest bubbles, where it takes
      # no time.
      - path: ^(cmd|adapters)/|_test\.go$|/(clocktest|storetest|viewtest|standingtest|hosttest)/
        linters: [forbidigo]
      # Tests use their own files and random numbers.
      - path: _test\.go$|/(storetest|viewtest|standingtest|proxmoxtest|golden)/
        linters: [gosec]
      # Packages that tests share count as tests.
      - path: /proxmoxtest/
        linters: [revive]
        text: should have comment or be unexported
      # Everything that a test leaves open ends with it.
      - path: _test\.go$|/proxmoxtest/
        linters: [bodyclose, containedctx, contextcheck]
      - path: _test\.go$|/proxmoxtest/
        linters: [errcheck]
        text: Close|value is not checked$
      # The program needs its own contexts for work that must outlive a signal.
      - path: ^cmd/
        linters: [contextcheck]
