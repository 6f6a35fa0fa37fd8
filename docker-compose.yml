# writ and its database. Requires Docker Compose 2.26.
#
#   docker compose up       starts both, on a simulated cluster until you set up a host: see docs/containers.md
#
# Without --profile, .env selects the profile: at first database.

name: writ

include:
  - packaging/compose-services.yml # the steps that run once before a start, and the other profiles

x-confined: &confined
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # Docker cancels the restart of a container that gets its stop signal, and without this line any
  # signal, such as SIGHUP. After that, unless-stopped doesn't survive a restart of the daemon.
  stop_signal: SIGTERM
  restart: always

services:
  # Commands in this container reach the service through its socket, so they need neither WRIT_URL nor a token.
  writ:
    <<: *confined
    image: writ:local
    build: {context: ., args: [COMMIT, DATE]}
    pull_policy: never # no registry has it
    user: "65532:65532"
    tmpfs: ["/tmp:mode=1777,size=16m"]
    command: [serve, --await-files]
    stop_grace_period: 40s # serve waits 20 seconds for running ops. Tasks on the host continue
    profiles: [database]
    hostname: writ
    depends_on:
      eventstore: {condition: service_healthy}
    networks: [ledger, site]
    ports: ["127.0.0.1:7420:7420", "127.0.0.1:${SUBSCRIBERS_PORT:-7423}:7423", "127.0.0.1:${GATEWAY_PORT:-7424}:7424"]
    env_file: [{path: writ.env, required: false}]
    environment:
      WRIT_LISTEN: 0.0.0.0:7420 # inside of the container; published on loopback alone
      WRIT_TOKENS_FILE: tokens.yaml
      WRIT_POLICY_PATH: /etc/writ/policy.yaml
      WRIT_HOST_PROXMOX_TOKEN_SECRET_FILE: /run/secrets/proxmox-token-secret
      WRIT_HOST_PROXMOX_PASSWORD_FILE: /run/secrets/proxmox-password
      WRIT_TLS_CERT_FILE: /run/tls/writ.crt
      WRIT_TLS_KEY_FILE: /run/secrets/writ.key
      SIMULATOR: ${SIMULATOR:-yes} # when it changes, Compose replaces the containers that have it
      STACK_PROJECT: ${COMPOSE_PROJECT_NAME:-writ}
      # For stacks with generated secrets: see cmd/writ/internal/composestack.
      STACK_SECRETS: /run/stack
      STACK_DATABASE: eventstore:2113
      STACK_PAGE_URL: ${PAGE_URL:-http://localhost:7420}
      STACK_SUBSCRIBERS: localhost:${SUBSCRIBERS_PORT:-7423}
      STACK_SUBSCRIBERS_LISTEN: 0.0.0.0:7423
      STACK_GATEWAY_URL: ${GATEWAY_URL:-http://localhost:${GATEWAY_PORT:-7424}}
      STACK_GATEWAY_LISTEN: 0.0.0.0:7424
      STACK_SIMULATOR: /var/lib/simulator
      STACK_SIMULATOR_LISTEN: 127.0.0.1:7425
    volumes:
      - writ:/var/lib/writ
      - simulator:/var/lib/simulator
      - writ-secrets:/run/stack:ro
      # For stacks that were set up by hand. Compose would refuse to start without a "secret", but accepts a missing volume.
      - ./secrets/ca.crt:/run/tls/ca.crt:ro
      - ./secrets/writ.crt:/run/tls/writ.crt:ro
      - ./secrets/writ.key:/run/secrets/writ.key:ro
      - ./secrets/eventstore-admin-password:/run/secrets/eventstore-admin-password:ro
      - ./secrets/proxmox-token-secret:/run/secrets/proxmox-token-secret:ro
      - ./secrets/proxmox-password:/run/secrets/proxmox-password:ro
      - {type: bind, source: ./site, target: /etc/writ, read_only: true, bind: {create_host_path: false}}
    healthcheck:
      test: [CMD, writ, healthcheck, "--url=https://127.0.0.1:7420", --service-ca-file=/run/tls/ca.crt]
      interval: 15s
      timeout: 10s
      retries: 4
      start_period: 90s

  # KurrentDB, until 2025 EventStoreDB. Its long-term release 26.0 is supported until 2028.
  eventstore:
    <<: *confined
    image: ${KURRENTDB_IMAGE:-docker.kurrent.io/kurrent-lts/kurrentdb:26.0.3}
    user: "1001:1001"
    read_only: false # the server's libraries may write outside of its volumes
    stop_grace_period: 60s
    profiles: [database, setup]
    hostname: eventstore
    depends_on:
      prepare: {condition: service_completed_successfully}
      eventstore-owner: {condition: service_completed_successfully}
    networks: [ledger]
    environment:
      KURRENTDB_CERTIFICATE_FILE: /run/tls/node.crt
      KURRENTDB_CERTIFICATE_PRIVATE_KEY_FILE: /run/secrets/node.key
      KURRENTDB_TRUSTED_ROOT_CERTIFICATES_PATH: /run/tls/ca
      KURRENTDB_RUN_PROJECTIONS: None
      KURRENTDB_TELEMETRY_OPTOUT: "true"
      # With secondary indexes, copying the files of a running node is no safe backup.
      KURRENTDB__SECONDARY_INDEXING__ENABLED: "false"
      KURRENTDB_CLUSTER_SIZE: "1"
      KURRENTDB_NODE_HOST_ADVERTISE_AS: eventstore
      SIMULATOR: ${SIMULATOR:-yes}
      STACK_PROJECT: ${COMPOSE_PROJECT_NAME:-writ}
    volumes:
      - eventstore-data:/var/lib/kurrentdb
      - eventstore-log:/var/log/kurrentdb
      - simulator-data:/var/lib/simulator
      - eventstore-secrets:/run/stack:ro
      - ./secrets/ca.crt:/run/tls/ca/ca.crt:ro
      - ./secrets/eventstore.crt:/run/tls/node.crt:ro
      - ./secrets/eventstore.key:/run/secrets/node.key:ro
      - ./secrets/eventstore-admin-password:/run/secrets/eventstore-admin-password:ro
    # The server only reads its administrator's initial password from the environment. Setting it here
    # from a file keeps it out of docker inspect. The other built-in account, ops, gets a random one.
    entrypoint:
      - /bin/sh
      - -ec
      - |
        password_file=/run/secrets/eventstore-admin-password kind=manual
        if [ -e /run/stack/kind ]; then kind="$$(cat /run/stack/kind)"; fi
        if [ "$$kind" != manual ]; then
          password_file=/run/stack/eventstore-admin-password
          export KURRENTDB_CERTIFICATE_FILE=/run/stack/node.crt KURRENTDB_CERTIFICATE_PRIVATE_KEY_FILE=/run/stack/node.key
          export KURRENTDB_TRUSTED_ROOT_CERTIFICATES_PATH=/run/stack/ca
          export KURRENTDB_RUN_PROJECTIONS=System KURRENTDB_START_STANDARD_PROJECTIONS=true
        fi
        KURRENTDB_DEFAULT_ADMIN_PASSWORD="$$(cat $$password_file)"
        KURRENTDB_DEFAULT_OPS_PASSWORD="$$(head -c 24 /dev/urandom | od -An -tx1 | tr -d ' \n')"
        export KURRENTDB_DEFAULT_ADMIN_PASSWORD KURRENTDB_DEFAULT_OPS_PASSWORD
        if [ "$$kind" = simulated ]; then export KURRENTDB_DB=/var/lib/simulator; fi
        # Published images call the server kurrentd, and those built from its source KurrentDB.
        if [ -x /opt/kurrentdb/kurrentd ]; then exec /opt/kurrentdb/kurrentd; fi
        exec /opt/kurrentdb/KurrentDB
    healthcheck:
      test:
        - CMD-SHELL
        - |
          ca=/run/stack/ca/ca.crt
          [ -f $$ca ] || ca=/run/tls/ca/ca.crt
          curl --fail --silent --show-error --cacert $$ca https://localhost:2113/health/live
      interval: 5s
      timeout: 5s
      retries: 24
      start_period: 30s

networks:
  # Only the databases are in their networks, without access to the Internet.
  ledger: {internal: true}
  site: {}

volumes:
  writ: {}
  writ-secrets: {}
  eventstore-data: {}
  eventstore-log: {}
  eventstore-secrets: {}
  simulator: {}
  simulator-data: {}
