---
namespace: martlet
name: k3s
# packaging/package-collection fills in the release's version.
version: 0.0.0
description: Installs Martlet as the datastore of k3s servers, and forms and upgrades its cluster.
readme: README.txt
repository: https://martlet.invalid
authors: [Martlet maintainers]
license: [Apache-2.0]
tags: [database, infrastructure, linux]
