# The services that docker-compose.yml includes. Run Compose in that file's folder.
#
# YAML's anchors don't reach across files, so this file repeats some settings. docker-compose.yml gives the reasons for them.

x-confined: &confined
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  stop_signal: SIGTERM
  restart: always

x-writ: &writ
  <<: *confined
  image: writ:local
  build: {context: .., args: [COMMIT, DATE]}
  pull_policy: never # no registry has it
  user: "65532:65532"
  tmpfs: ["/tmp:mode=1777,size=16m"]

x-serve: &serve
  <<: *writ
  command: [serve, --await-files]
  stop_grace_period: 40s
  healthcheck: &asks-itself
    test: [CMD, writ, healthcheck, "--url=https://127.0.0.1:7420", --service-ca-file=/run/tls/ca.crt]
    interval: 15s
    timeout: 10s
    retries: 4
    start_period: 90s

# The paths that init usually prints are of no use outside of its container.
x-init-environment: &init-environment
  STACK_AFTER_INIT: The service reads its policy from site/policy.yaml. Continue as docs/containers.md says.

x-site: &site
  type: bind
  source: ../site
  target: /etc/writ
  read_only: true
  bind: {create_host_path: false}

# A node of the profile cluster. From KurrentDB 26.2 on, clusters need a paid licence.
x-kurrentdb: &kurrentdb
  <<: *confined
  image: &kurrentdb-image ${KURRENTDB_IMAGE:-docker.kurrent.io/kurrent-lts/kurrentdb:26.0.3}
  user: "1001:1001"
  read_only: false
  entrypoint:
    - /bin/sh
    - -ec
    - |
      KURRENTDB_DEFAULT_ADMIN_PASSWORD="$$(cat /run/secrets/eventstore-admin-password)"
      KURRENTDB_DEFAULT_OPS_PASSWORD="$$(head -c 24 /dev/urandom | od -An -tx1 | tr -d ' \n')"
      export KURRENTDB_DEFAULT_ADMIN_PASSWORD KURRENTDB_DEFAULT_OPS_PASSWORD
      if [ -x /opt/kurrentdb/kurrentd ]; then exec /opt/kurrentdb/kurrentd; fi
      exec /opt/kurrentdb/KurrentDB
  stop_grace_period: 60s
  healthcheck:
    test: [CMD, curl, --fail, --silent, --show-error, --cacert, /run/tls/ca/ca.crt, "https://localhost:2113/health/live"]
    interval: 5s
    timeout: 5s
    retries: 24
    start_period: 30s

# EventStoreDB's files belong to user 1000. Before each start of a node, this gives them to its new user.
x-owner: &owner
  <<: *confined
  image: *kurrentdb-image
  user: "0:0"
  cap_add: [CHOWN, DAC_READ_SEARCH]
  restart: "no"
  network_mode: none
  entrypoint: [chown, -R, "1001:1001", /var/lib/kurrentdb, /var/log/kurrentdb]

x-node-environment: &node-environment
  KURRENTDB_CERTIFICATE_FILE: /run/tls/node.crt
  KURRENTDB_CERTIFICATE_PRIVATE_KEY_FILE: /run/secrets/node.key
  KURRENTDB_TRUSTED_ROOT_CERTIFICATES_PATH: /run/tls/ca
  KURRENTDB_RUN_PROJECTIONS: None
  KURRENTDB_TELEMETRY_OPTOUT: "true"
  KURRENTDB__SECONDARY_INDEXING__ENABLED: "false"
  KURRENTDB_CLUSTER_SIZE: "3"
  KURRENTDB_DISCOVER_VIA_DNS: "false"

services:
  # --- profile database: steps before a start ---------------------------------------------

  # A new stack gets its secrets from this service, in /run/stack. It runs as root, because only their owner can enter the folders
  # that it reads.
  prepare:
    <<: *owner
    # The build downloads this image anyway. It has openssl, because Debian's ca-certificates depends on that.
    image: golang:1.26.12
    profiles: [database, setup]
    working_dir: /mnt
    entrypoint:
      - /bin/sh
      - -ec
      - |
        sh clone/packaging/compose-prepare.sh
        chown 65532:65532 simulator
        chown 1001:1001 simulator-data
    environment:
      SIMULATOR: ${SIMULATOR:-yes}
      STACK_PROJECT: ${COMPOSE_PROJECT_NAME:-writ}
    volumes:
      - {type: bind, source: .., target: /mnt/clone, read_only: true}
      - ../secrets:/mnt/secrets
      # Never add another profile's data: docker compose down --volumes would delete it.
      - home-marker:/mnt/home-marker:ro
      - cluster-marker:/mnt/cluster-marker:ro
      - writ:/mnt/writ:ro
      - eventstore-data:/mnt/eventstore-data:ro
      - simulator:/mnt/simulator
      - simulator-data:/mnt/simulator-data
      - generated-secrets:/mnt/generated-secrets
      - eventstore-secrets:/mnt/eventstore-secrets
      - writ-secrets:/mnt/writ-secrets

  eventstore-owner:
    <<: *owner
    profiles: [database, setup]
    volumes: ["eventstore-data:/var/lib/kurrentdb", "eventstore-log:/var/log/kurrentdb"]

  init:
    <<: *writ
    profiles: [setup]
    restart: "no"
    depends_on:
      eventstore: {condition: service_healthy}
    networks: [ledger]
    environment: *init-environment
    command:
      - init
      - /var/lib/writ
      - --eventstoredb=kurrentdb://eventstore:2113?tlsCAFile=/run/tls/ca.crt
      - --eventstoredb-username=admin
      - --eventstoredb-password-file=/run/secrets/eventstore-admin-password
    configs:
      - {source: ca.crt, target: /run/tls/ca.crt}
    secrets: [eventstore-admin-password]
    volumes: ["writ:/var/lib/writ"]

  # --- profile demo: everything simulated, and gone afterwards -----------------------------

  demo:
    <<: *writ
    profiles: [demo]
    restart: "no"
    command: [demo, --keep, "--listen=0.0.0.0:7420", --compose-service=demo]
    environment: {TMPDIR: /var/lib/writ}
    ports: ["127.0.0.1:7420:7420"]

  # --- profile home: a host, the embedded ledger ------------------------------------------

  setup:
    <<: *writ
    profiles: [setup]
    restart: "no"
    networks: [site]
    # It ends with these commands. People sign on their own machine, so they get the program, too.
    command:
      - setup
      - --start
      - |-
        # First set COMPOSE_PROFILES=home in .env.
        docker compose run --rm writ-home token create shell --scope read,request,submit --out shell.token
        docker compose up -d --wait writ-home
        docker compose cp writ-home:/var/lib/writ/shell.token .
        docker compose cp writ-home:/usr/bin/writ .
        export PATH="$$PWD:$$PATH" WRIT_URL=http://localhost:7420 WRIT_TOKEN_FILE="$$PWD/shell.token"
    volumes: ["home:/var/lib/writ"]

  writ-home:
    <<: *serve
    profiles: [home]
    hostname: writ-home
    networks: [site]
    ports: ["127.0.0.1:7420:7420", "127.0.0.1:8007:8006"]
    healthcheck: &asks-itself-plainly
      <<: *asks-itself
      test: [CMD, writ, healthcheck, "--url=http://127.0.0.1:7420"]
    environment:
      WRIT_LISTEN: 0.0.0.0:7420 # plain HTTP: it is published on loopback alone
      WRIT_TOKENS_FILE: tokens.yaml
      WRIT_SERVE_URL: ${PAGE_URL:-http://localhost:7420}
      WRIT_SERVE_PROXMOX_LISTEN: 0.0.0.0:8006
      WRIT_SERVE_PROXMOX_PLAIN: "true" # the gateway, too
      WRIT_HOST_PROXMOX_WEB_URL: ${GATEWAY_URL:-http://localhost:8007}
    # The marker shows the service prepare that this installation exists, even if .env has lost its profile.
    volumes: ["home:/var/lib/writ", "home-marker:/var/lib/marker"]

  # --- profile cluster: three nodes -------------------------------------------------------

  node1:
    <<: *kurrentdb
    profiles: [cluster, setup-cluster]
    hostname: node1
    depends_on:
      node1-owner: {condition: service_completed_successfully}
    networks: [ledger]
    environment:
      <<: *node-environment
      KURRENTDB_NODE_HOST_ADVERTISE_AS: node1
      KURRENTDB_REPLICATION_HOST_ADVERTISE_AS: node1
      KURRENTDB_GOSSIP_SEED: node2:2113,node3:2113
    configs:
      - {source: ca.crt, target: /run/tls/ca/ca.crt}
      - {source: node1.crt, target: /run/tls/node.crt}
    secrets:
      - eventstore-admin-password
      - {source: node1.key, target: /run/secrets/node.key}
    volumes: &node1-volumes
      - node1-data:/var/lib/kurrentdb
      - node1-log:/var/log/kurrentdb

  node1-owner:
    <<: *owner
    profiles: [cluster, setup-cluster]
    volumes: *node1-volumes

  node2:
    <<: *kurrentdb
    profiles: [cluster, setup-cluster]
    hostname: node2
    depends_on:
      node2-owner: {condition: service_completed_successfully}
    networks: [ledger]
    environment:
      <<: *node-environment
      KURRENTDB_NODE_HOST_ADVERTISE_AS: node2
      KURRENTDB_REPLICATION_HOST_ADVERTISE_AS: node2
      KURRENTDB_GOSSIP_SEED: node1:2113,node3:2113
    configs:
      - {source: ca.crt, target: /run/tls/ca/ca.crt}
      - {source: node2.crt, target: /run/tls/node.crt}
    secrets:
      - eventstore-admin-password
      - {source: node2.key, target: /run/secrets/node.key}
    volumes: &node2-volumes
      - node2-data:/var/lib/kurrentdb
      - node2-log:/var/log/kurrentdb

  node2-owner:
    <<: *owner
    profiles: [cluster, setup-cluster]
    volumes: *node2-volumes

  node3:
    <<: *kurrentdb
    profiles: [cluster, setup-cluster]
    hostname: node3
    depends_on:
      node3-owner: {condition: service_completed_successfully}
    networks: [ledger]
    environment:
      <<: *node-environment
      KURRENTDB_NODE_HOST_ADVERTISE_AS: node3
      KURRENTDB_REPLICATION_HOST_ADVERTISE_AS: node3
      KURRENTDB_GOSSIP_SEED: node1:2113,node2:2113
    configs:
      - {source: ca.crt, target: /run/tls/ca/ca.crt}
      - {source: node3.crt, target: /run/tls/node.crt}
    secrets:
      - eventstore-admin-password
      - {source: node3.key, target: /run/secrets/node.key}
    volumes: &node3-volumes
      - node3-data:/var/lib/kurrentdb
      - node3-log:/var/log/kurrentdb

  node3-owner:
    <<: *owner
    profiles: [cluster, setup-cluster]
    volumes: *node3-volumes

  writ-cluster:
    <<: *serve
    profiles: [cluster]
    hostname: writ-cluster
    depends_on: &all-nodes
      node1: {condition: service_healthy}
      node2: {condition: service_healthy}
      node3: {condition: service_healthy}
    networks: [ledger, site]
    ports: ["127.0.0.1:7422:7420"]
    env_file: [{path: ../writ.env, required: false}]
    environment:
      WRIT_LISTEN: 0.0.0.0:7420 # inside of the container; published on loopback alone
      WRIT_TOKENS_FILE: tokens.yaml
      WRIT_POLICY_PATH: /etc/writ/policy.yaml
      WRIT_HOST_PROXMOX_TOKEN_SECRET_FILE: /run/secrets/proxmox-token-secret
      WRIT_HOST_PROXMOX_PASSWORD_FILE: /run/secrets/proxmox-password
      WRIT_TLS_CERT_FILE: /run/tls/writ.crt
      WRIT_TLS_KEY_FILE: /run/secrets/writ.key
    configs:
      - {source: ca.crt, target: /run/tls/ca.crt}
      - {source: writ.crt, target: /run/tls/writ.crt}
    secrets: [eventstore-admin-password, writ.key, proxmox-token-secret, proxmox-password]
    volumes:
      - writ-cluster:/var/lib/writ
      - cluster-marker:/var/lib/marker
      - *site

  init-cluster:
    <<: *writ
    profiles: [setup-cluster]
    restart: "no"
    depends_on: *all-nodes
    networks: [ledger]
    environment: *init-environment
    command:
      - init
      - /var/lib/writ
      - --eventstoredb=kurrentdb://node1:2113,node2:2113,node3:2113?tlsCAFile=/run/tls/ca.crt
      - --eventstoredb-username=admin
      - --eventstoredb-password-file=/run/secrets/eventstore-admin-password
    configs:
      - {source: ca.crt, target: /run/tls/ca.crt}
    secrets: [eventstore-admin-password]
    volumes: ["writ-cluster:/var/lib/writ", "cluster-marker:/var/lib/marker"]

  # --- profile sim: a simulated host, the embedded ledger ---------------------------------

  # To try your own site/policy.yaml, set COMPOSE_PROFILES=sim in .env, and run:
  #
  #   docker compose run --rm init-sim keygen --out alice.key --person alice --no-passphrase
  #   docker compose run --rm init-sim init --person alice --key alice.key.pub
  #   docker compose create
  #   docker compose cp writ-sim:/var/lib/writ/policy.yaml site
  #   chmod -R a+rX site
  #   docker compose up -d --wait
  #   docker compose exec writ-sim writ token create alice --web
  #
  # To return to the default stack, run docker compose down, delete site/policy.yaml, and set COMPOSE_PROFILES=database again.

  # The simulator's own interface has no authentication, so it only listens on loopback, and writ-sim
  # shares its network. It isn't restarted, because its guests are gone when it ends.
  pvesim:
    <<: *writ
    profiles: [sim]
    restart: "no"
    hostname: pvesim
    command: [pvesim, "--listen=127.0.0.1:8006,127.0.0.2", "--nodes=pve1,pve2", --guests=6, --dir=/run/pvesim]
    networks: [site]
    ports: ["127.0.0.1:7421:7420"] # of writ-sim
    volumes: ["pvesim:/run/pvesim"]

  writ-sim:
    <<: *serve
    profiles: [sim]
    network_mode: "service:pvesim"
    depends_on:
      pvesim: {condition: service_started, restart: true}
    healthcheck: *asks-itself-plainly
    environment:
      WRIT_INSTANCE: writ-sim
      WRIT_HOST_SIMULATED: "true"
      WRIT_SERVE_URL: http://localhost:7421
      WRIT_LISTEN: 0.0.0.0:7420 # plain HTTP: it is published on loopback alone
      WRIT_TOKENS_FILE: tokens.yaml
      WRIT_POLICY_PATH: /etc/writ/policy.yaml
      WRIT_HOST_PROXMOX_URL: https://127.0.0.1:8006
      WRIT_HOST_PROXMOX_NODES: '{"pve1": "https://127.0.0.1:8006", "pve2": "https://127.0.0.2:8006"}'
      WRIT_HOST_PROXMOX_TOKEN_ID: writ@pve!writ
      WRIT_HOST_PROXMOX_TOKEN_SECRET_FILE: /run/pvesim/pvesim-token-secret
      WRIT_HOST_PROXMOX_USER: writ-launch@pve
      WRIT_HOST_PROXMOX_PASSWORD_FILE: /run/pvesim/pvesim-password
      WRIT_HOST_PROXMOX_ROLE_PREFIX: Writ
      WRIT_HOST_PROXMOX_CA_FILE: /run/pvesim/pvesim-ca.pem
    volumes:
      - writ-sim:/var/lib/writ
      - pvesim:/run/pvesim:ro
      - *site

  init-sim:
    <<: *writ
    profiles: [setup-sim]
    restart: "no"
    network_mode: none
    environment: *init-environment
    command: [init, /var/lib/writ]
    volumes: ["writ-sim:/var/lib/writ"]

volumes:
  home: {}
  home-marker: {}
  cluster-marker: {}
  node1-data: {}
  node1-log: {}
  node2-data: {}
  node2-log: {}
  node3-data: {}
  node3-log: {}
  writ-cluster: {}
  writ-sim: {}
  generated-secrets: {}
  # In memory, because the credentials are only valid until the simulated cluster ends.
  pvesim:
    driver: local
    driver_opts: {type: tmpfs, device: tmpfs, o: "uid=65532,gid=65532,mode=0700,size=1m"}

configs:
  ca.crt: {file: ../secrets/ca.crt}
  node1.crt: {file: ../secrets/node1.crt}
  node2.crt: {file: ../secrets/node2.crt}
  node3.crt: {file: ../secrets/node3.crt}
  writ.crt: {file: ../secrets/writ.crt}

secrets:
  eventstore-admin-password:
    file: ../secrets/eventstore-admin-password
    # Compose has no other way to give a hint. It warns: "secret file NAME does not exist".
    name: secrets/eventstore-admin-password (first choose a profile and set it up as docs/containers.md says)
  node1.key: {file: ../secrets/node1.key}
  node2.key: {file: ../secrets/node2.key}
  node3.key: {file: ../secrets/node3.key}
  writ.key: {file: ../secrets/writ.key}
  proxmox-token-secret: {file: ../secrets/proxmox-token-secret}
  proxmox-password: {file: ../secrets/proxmox-password}
