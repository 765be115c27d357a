# The .deb and .rpm. scripts/release runs nfpm in the directory that it has also packed as a tarball.
#
# etcd can be installed beside Quorate: no file has the same name. So the package has no conflicts. It does not provide
# etcd either, since other packages expect commands of that name.
name: quorate
arch: ${PACKAGE_ARCH}
version: ${PACKAGE_VERSION}
section: database
priority: optional
maintainer: Quorate maintainers <maintainers@users.noreply.github.com>
vendor: Quorate
license: Apache-2.0
description: |
  Distributed key-value store with etcd's API
  Quorate is a strongly consistent key-value store for service discovery,
  configuration, locks and leader election. It speaks etcd's v3 API and reads
  etcd's flags and data directory. This package has the server, its systemd
  service, and the tools quoratectl and quorateutl.

contents:
  - { src: quorate, dst: /usr/bin/quorate }
  - { src: quoratectl, dst: /usr/bin/quoratectl }
  - { src: quorateutl, dst: /usr/bin/quorateutl }
  - { src: config/quorate.yaml, dst: /etc/quorate/quorate.yaml, type: config|noreplace }
  - { src: config/quorate.service, dst: /usr/lib/systemd/system/quorate.service }
  - { dst: /usr/share/doc/quorate, type: dir, packager: rpm }
  - { dst: /usr/share/licenses/quorate, type: dir, packager: rpm }
  - { src: CHANGELOG.md, dst: /usr/share/doc/quorate/CHANGELOG.md }
  - { src: config/alerts.yml, dst: /usr/share/doc/quorate/alerts.yml }
  - { src: config/grafana-dashboard.json, dst: /usr/share/doc/quorate/grafana-dashboard.json }
  - { src: config/node.yaml, dst: /usr/share/doc/quorate/node.yaml }
  - { src: docs/, dst: /usr/share/doc/quorate/docs, type: tree }
  - { src: man/man1/, dst: /usr/share/man/man1 }
  - { src: completions/bash/, dst: /usr/share/bash-completion/completions }
  - { src: completions/fish/, dst: /usr/share/fish/vendor_completions.d }
  - { src: completions/zsh/, dst: /usr/share/zsh/vendor-completions, packager: deb }
  - { src: completions/zsh/, dst: /usr/share/zsh/site-functions, packager: rpm }
  - { src: LICENSES-OF-LIBRARIES, dst: /usr/share/doc/quorate/LICENSES-OF-LIBRARIES }
  - { src: ../package/copyright, dst: /usr/share/doc/quorate/copyright, packager: deb }
  - { src: ../package/changelog.gz, dst: /usr/share/doc/quorate/changelog.gz, packager: deb }
  - { src: LICENSE, dst: /usr/share/licenses/quorate/LICENSE, type: license, packager: rpm }

scripts:
  postinstall: ../package/postinstall
  preremove: ../package/preremove
  postremove: ../package/postremove
rpm:
  summary: Distributed key-value store with etcd's API
  # The name of the machine would make each build different.
  buildhost: localhost
overrides:
  deb:
    depends: [libc6 (>= 2.28), passwd]
  rpm:
    depends: [glibc >= 2.28, shadow-utils]
