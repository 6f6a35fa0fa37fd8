# The one program, in an image that holds nothing else: no shell, no package
# manager, no user but a number. Built and started by docker-compose.yml; alone:
#
#   docker build -t writ:local --build-arg COMMIT=$(git rev-parse HEAD) --build-arg DATE=$(git log -1 --format=%cI) .
#   docker run --rm writ:local version
#
# Without these arguments, the program only knows its version number.
#
# Use nothing that needs BuildKit, such as cache mounts. Without the plugin buildx, Compose 5 uses the classic builder.

# The workflows and .ci/package read the version of Go from this line. packaging/compose-services.yml names the same image.
FROM golang:1.26.12 AS build
# Exactly this Go, no other fetched while building.
ENV GOTOOLCHAIN=local GOFLAGS=-mod=readonly CGO_ENABLED=0
WORKDIR /src
# A new commit reuses this layer, unless its modules have changed.
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG COMMIT
ARG DATE
RUN go build -trimpath -buildvcs=false -ldflags="-s -w -X main.commit=$COMMIT -X main.date=$DATE" -o /out/writ ./cmd/writ
RUN go run ./internal/notices ./cmd/writ >/out/NOTICES.txt
# A new volume takes owner and mode from the folder that it covers. COPY creates its target with mode
# 0755, and keeps the modes of what is in it.
RUN mkdir /out/lib && mkdir -m 0700 /out/lib/writ
# Docker copies this folder into the volumes home-marker and cluster-marker of docker-compose.yml.
RUN mkdir -p /out/lib/marker/installed

FROM scratch
ARG COMMIT
ARG DATE
LABEL org.opencontainers.image.title="writ" \
      org.opencontainers.image.description="Signed one-shot orders for destructive operations on Proxmox VE" \
      org.opencontainers.image.source="https://github.com/writ-pve/writ" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="0.1.0" \
      org.opencontainers.image.revision="$COMMIT" \
      org.opencontainers.image.created="$DATE"
# These authorities verify hosts whose certificates aren't pinned.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
COPY --from=build /out/writ /usr/bin/writ
COPY --from=build /out/NOTICES.txt /usr/share/doc/writ/NOTICES.txt
COPY --from=build --chown=65532:65532 /out/lib /var/lib
USER 65532:65532
WORKDIR /var/lib/writ
VOLUME /var/lib/writ
# Temporary files go to the volume, because an answer about the past copies the ledger.
ENV PATH=/usr/bin WRIT_CONFIG=/var/lib/writ/writ.yaml TMPDIR=/var/lib/writ
EXPOSE 7420
ENTRYPOINT ["/usr/bin/writ"]
CMD ["serve"]
