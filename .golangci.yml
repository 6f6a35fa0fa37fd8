# golangci-lint v2.15.0. Only linters that find mistakes, import rules (depguard), and a generous limit on
# complexity. Linters for length or white space would cause splits in the wrong places.
version: "2"

run:
  timeout: 30m
  tests: true
  build-tags: [slow]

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
    - gocognit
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
    gocognit:
      min-complexity: 30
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
        - pattern: ^os\.(Root\.)?Rename$
          msg: write through internal/durable, which also syncs
        - pattern: ^vfs\.NewCrashableMem$
          msg: a clone of it can deadlock, so use crashtest.NewDisk
        # These fields are older than an order's status, and can disagree with it.
        - pattern: ^(request\.(Request|Recycled)|requests\.(OpRequest|RecycledGuest)|notice\.waitingTarget)\.(State|Missing|RunsAt|DestroyedAt|IsOpen)$
          msg: readers decide by OrderStatus
        - pattern: ^((request|keeper)\.Wait|requests\.GuestWait)\.State$
          msg: readers decide by OrderStatus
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
        # The domain has the rules. It does no I/O, and knows neither projections nor adapters.
        domain:
          list-mode: strict
          files: ["**/domain/**", "!$test"]
          allow:
            - $gostd
            - github.com/writ-pve/writ/domain/
            - github.com/writ-pve/writ/internal/slowtest$ # for storetest; the rule "program" denies it to the others
            - github.com/writ-pve/writ/internal/text$
            - github.com/writ-pve/writ/internal/wait$ # only a timer and a semaphore
            - github.com/go-json-experiment/json
            - github.com/hiddeco/sshsig$
            - github.com/looplab/fsm$
            - github.com/secure-systems-lab/go-securesystemslib/dsse$
            - golang.org/x/crypto/ssh$
          deny: &pure
            - {pkg: net$, desc: this layer does no I/O}
            - {pkg: net/http, desc: this layer does no I/O}
            - {pkg: net/rpc, desc: this layer does no I/O}
            - {pkg: net/smtp, desc: this layer does no I/O}
            - {pkg: os, desc: this layer does no I/O}
            - {pkg: syscall, desc: this layer does no I/O}
            - {pkg: database/sql, desc: this layer does no I/O}
            - {pkg: log$, desc: use log/slog}
            - {pkg: encoding/json, desc: "it ignores duplicate names and their case: use github.com/go-json-experiment/json"}
        # Projections read the ledger. They import the domain and their runner, but not each other.
        projections:
          list-mode: strict
          files: ["**/projections/**", "!**/projections/{appliedkeys,audit,recoveryqueue}/**", "!$test"]
          allow:
            - $gostd
            - github.com/writ-pve/writ/domain/
            - github.com/writ-pve/writ/projections$
            - github.com/writ-pve/writ/internal/text$
            - github.com/writ-pve/writ/internal/wait$
          deny: *pure
        # The runner and the two core projections work without requests and the gateway.
        core-projections:
          list-mode: strict
          files: ["**/projections/*.go", "**/projections/{appliedkeys,recoveryqueue}/**", "!$test"]
          allow:
            - $gostd
            - github.com/writ-pve/writ/domain/engine/job$
            - github.com/writ-pve/writ/domain/eventstore$
            - github.com/writ-pve/writ/domain/journal$
            - github.com/writ-pve/writ/domain/op$
            - github.com/writ-pve/writ/domain/signedop$
            - github.com/writ-pve/writ/internal/wait$
            - github.com/writ-pve/writ/projections$
            - github.com/go-json-experiment/json$
          deny: *pure
        # Every layer uses the helpers in the top-level internal, so they import none of the layers.
        helpers:
          list-mode: lax
          files: ["**/internal/**", "!**/{adapters,cmd,domain,projections}/**", "!$test"]
          allow: [github.com/writ-pve/writ/internal/]
          deny: [{pkg: github.com/writ-pve/writ, desc: the top-level internal is below all layers}]
        # The auditor has its own description of the classes. Otherwise it would share the service's mistakes.
        auditor:
          list-mode: strict
          files: ["**/projections/audit/**", "!$test"]
          allow:
            - $gostd
            - github.com/writ-pve/writ/projections/audit
            - github.com/writ-pve/writ/domain/bin$
            - github.com/writ-pve/writ/domain/change$
            - github.com/writ-pve/writ/domain/client$
            - github.com/writ-pve/writ/domain/eventstore$
            - github.com/writ-pve/writ/domain/feature$
            - github.com/writ-pve/writ/domain/gate$
            - github.com/writ-pve/writ/domain/hostversion$
            - github.com/writ-pve/writ/domain/notice$
            - github.com/writ-pve/writ/domain/op$
            - github.com/writ-pve/writ/domain/outside$
            - github.com/writ-pve/writ/domain/request$
            - github.com/writ-pve/writ/domain/seal$
            - github.com/writ-pve/writ/domain/settlement$
            - github.com/writ-pve/writ/domain/signedop$
            - github.com/writ-pve/writ/domain/signin$
            - github.com/writ-pve/writ/domain/standing$
            - github.com/writ-pve/writ/internal/text$
          deny: *pure
        # For the same reason, the simulator shares nothing with the code that it tests.
        simulator:
          list-mode: lax
          files: ["**/adapters/pvesim/**"]
          allow:
            - github.com/writ-pve/writ/adapters/pvesim
            - github.com/writ-pve/writ/domain/clocktest$
            - github.com/writ-pve/writ/internal/checktest$
            - github.com/writ-pve/writ/internal/golden$
            - github.com/writ-pve/writ/internal/slowtest$
          deny: [{pkg: github.com/writ-pve/writ, desc: the simulator shares nothing with the code that it tests}]
        # Adapters don't import each other. Three of them have several packages, and need a rule each.
        adapters:
          list-mode: lax
          files: ["**/adapters/**", "!$test", "!**/adapters/{gateway,httpapi,proxmox,pvesim}/**", "!**/esdbservertest/**"]
          allow: [github.com/writ-pve/writ/adapters/pebblestore/failstop$]
          deny: &alone
            - {pkg: github.com/writ-pve/writ/adapters, desc: adapters don't import each other; cmd/writ combines them}
            - {pkg: github.com/writ-pve/writ/cmd, desc: adapters don't know the application}
        gateway:
          list-mode: lax
          files: ["**/adapters/gateway/**", "!$test"]
          allow: [github.com/writ-pve/writ/adapters/gateway]
          deny: *alone
        httpapi:
          list-mode: lax
          files: ["**/adapters/httpapi/**", "!$test"]
          allow: [github.com/writ-pve/writ/adapters/httpapi]
          deny: *alone
        proxmox:
          list-mode: lax
          files: ["**/adapters/proxmox/**", "!$test", "!**/proxmoxtest/**"]
          allow: [github.com/writ-pve/writ/adapters/proxmox]
          deny: *alone
        # Commands import the service and its parts, never the reverse.
        service:
          list-mode: lax
          files: ["**/cmd/writ/internal/**", "!$test", "!**/cmd/writ/internal/{bubbletest,cli,demo,policychange,program,simcluster,standingpreset}/**"]
          deny:
            - {pkg: github.com/writ-pve/writ/cmd/writ/internal/cli, desc: the service runs without the commands}
            - {pkg: github.com/writ-pve/writ/cmd/writ/internal/apiclient, desc: the service doesn't call its own API}
            - {pkg: github.com/writ-pve/writ/cmd/writ/internal/demo, desc: the service runs without the demo}
            - {pkg: github.com/writ-pve/writ/adapters/pvesim, desc: the service runs without the simulator}
        # The program holds no test support, and reaches Proxmox VE through one package, which never repeats a mutation.
        program:
          list-mode: lax
          files: ["$all", "!$test", "!**/cmd/writ/e2e/**", "!**/adapters/proxmox/api/**", "!**/{bubbletest,proxmoxtest,storetest}/**"]
          deny:
            - {pkg: github.com/luthermonson/go-proxmox, desc: only adapters/proxmox/api may use it}
            - {pkg: github.com/writ-pve/writ/adapters/esdbserver/esdbservertest, desc: for tests only}
            - {pkg: github.com/writ-pve/writ/adapters/proxmox/proxmoxtest, desc: for tests only}
            - {pkg: github.com/writ-pve/writ/cmd/writ/e2e, desc: for tests only}
            - {pkg: github.com/writ-pve/writ/cmd/writ/internal/bubbletest, desc: for tests only}
            - {pkg: github.com/writ-pve/writ/internal/checktest, desc: for tests only}
            - {pkg: github.com/writ-pve/writ/internal/crashtest, desc: for tests only}
            - {pkg: github.com/writ-pve/writ/internal/durable/durabletest, desc: for tests only}
            - {pkg: github.com/writ-pve/writ/internal/exampletb, desc: for tests only}
            - {pkg: github.com/writ-pve/writ/cmd/writ/inprocess/inprocesstest, desc: for tests only}
            - {pkg: github.com/writ-pve/writ/internal/golden, desc: for tests only}
            - {pkg: github.com/writ-pve/writ/internal/slowtest, desc: for tests only}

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
        text: use of `(time|context)\.
      # The one writer renames. Examples can't import it, and tests act as other programs do.
      - path: ^(internal/durable|docs/examples)/|_test\.go$
        linters: [forbidigo]
        text: internal/durable
      # These compute, publish or test the fields that are older than an order's status.
      - path: ^(domain/request|domain/bin/keeper|adapters/httpapi/requests|cmd/writ/e2e)/|_test\.go$
        linters: [forbidigo]
        text: OrderStatus
      # These find a request or a guest, and write to its own stream.
      - path: ^cmd/writ/internal/(apiclient/requests|cli/approvals/(approve|together|keep))\.go$
        linters: [forbidigo]
        text: OrderStatus
      # A test may check many things in a row.
      - path: _test\.go$
        linters: [gocognit]
      # Tests use their own files and random numbers.
      - path: _test\.go$|/(storetest|viewtest|standingtest|proxmoxtest|bubbletest|servicetest|sitetest|golden|durabletest)/
        linters: [gosec]
      # Examples and commands call the address that their user gives them.
      - path: ^(docs/examples|cmd/writ/internal/apiclient)/
        linters: [gosec]
        text: G704
      # Packages that tests share count as tests.
      - path: /(proxmoxtest|servicetest|sitetest)/
        linters: [revive]
        text: should have comment or be unexported
      # Everything that a test leaves open ends with it.
      - path: _test\.go$|/(proxmoxtest|servicetest|sitetest)/
        linters: [bodyclose, containedctx, contextcheck]
      - path: _test\.go$|/(proxmoxtest|servicetest|sitetest)/
        linters: [errcheck]
        text: Close|value is not checked$
      # The program needs its own contexts for work that must outlive a signal.
      - path: ^cmd/
        linters: [contextcheck]
