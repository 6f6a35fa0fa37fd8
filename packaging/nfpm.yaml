# Files from this repository are in source, and those that .ci/package has built in built.
name: writ
arch: ${ARCH}
platform: linux
version: ${VERSION}
release: ${RELEASE}
section: admin
priority: optional
maintainer: writ <writ@writ.invalid>
description: |
  Signed one-shot orders for destructive operations on Proxmox VE
  writ carries out destroys, rollbacks and the like only on a signed order for
  one machine, each at most once, and can prove what it did.
homepage: https://github.com/writ-pve/writ
license: Apache-2.0

contents:
  - {src: "built/writ", dst: /usr/bin/writ, file_info: {mode: 0755}}
  - {src: "built/man/", dst: /usr/share/man/man1/, file_info: {mode: 0644}}
  - {src: "built/completion/writ.bash", dst: /usr/share/bash-completion/completions/writ, file_info: {mode: 0644}}
  - {src: "built/completion/writ.zsh", dst: /usr/share/zsh/vendor-completions/_writ, file_info: {mode: 0644}, packager: deb}
  - {src: "built/completion/writ.zsh", dst: /usr/share/zsh/site-functions/_writ, file_info: {mode: 0644}, packager: rpm}
  - {src: "built/completion/writ.fish", dst: /usr/share/fish/vendor_completions.d/writ.fish, file_info: {mode: 0644}}
  - {src: "source/packaging/writ.service", dst: /usr/lib/systemd/system/writ.service, file_info: {mode: 0644}}
  - {src: "source/packaging/writ-certificate.*", dst: /usr/lib/systemd/system/, file_info: {mode: 0644}}
  - {src: "source/packaging/writ-trust.*", dst: /usr/lib/systemd/system/, file_info: {mode: 0644}}
  - {src: "source/packaging/sysusers.conf", dst: /usr/lib/sysusers.d/writ.conf, file_info: {mode: 0644}}
  - {src: "source/cmd/writ/internal/config/shipped.yaml", dst: /etc/writ/writ.yaml, type: "config|noreplace", file_info: {mode: 0644}}
  - {src: "source/cmd/writ/internal/config/shipped_policy.yaml", dst: /etc/writ/policy.yaml, type: "config|noreplace", file_info: {mode: 0644}}
  - {dst: /etc/writ/credentials, type: dir, file_info: {mode: 0700}}
  - {src: "source/docs/*.md", dst: /usr/share/doc/writ/docs/, file_info: {mode: 0644}}
  - {src: "source/docs/examples", dst: /usr/share/doc/writ/docs/examples, type: tree}
  - {src: "source/docs/guides", dst: /usr/share/doc/writ/docs/guides, type: tree}
  - {src: "source/docs/monitoring", dst: /usr/share/doc/writ/docs/monitoring, type: tree}
  - {src: "source/docs/runbooks", dst: /usr/share/doc/writ/docs/runbooks, type: tree}
  - {src: "source/docs/pictures", dst: /usr/share/doc/writ/docs/pictures, type: tree}
  - {src: "source/README.md", dst: /usr/share/doc/writ/README.md, file_info: {mode: 0644}}
  - {src: "source/CHANGELOG.md", dst: /usr/share/doc/writ/CHANGELOG.md, file_info: {mode: 0644}}
  - {src: "source/CONTRIBUTING.md", dst: /usr/share/doc/writ/CONTRIBUTING.md, file_info: {mode: 0644}}
  - {src: "built/NOTICES.txt", dst: /usr/share/doc/writ/NOTICES.txt, file_info: {mode: 0644}}
  - {src: "source/LICENSE", dst: /usr/share/doc/writ/copyright, file_info: {mode: 0644}, packager: rpm}
  - {src: "source/packaging/copyright", dst: /usr/share/doc/writ/copyright, file_info: {mode: 0644}, packager: deb}
  - {src: "built/changelog.Debian.gz", dst: /usr/share/doc/writ/changelog.Debian.gz, file_info: {mode: 0644}, packager: deb}
  - {src: "source/packaging/lintian-overrides", dst: /usr/share/lintian/overrides/writ, file_info: {mode: 0644}, packager: deb}

scripts:
  postinstall: source/packaging/installed
  preremove: source/packaging/removing
  postremove: source/packaging/removed

rpm:
  group: System Environment/Daemons
  buildhost: writ
