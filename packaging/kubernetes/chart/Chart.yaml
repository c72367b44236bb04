apiVersion: v2
name: edgenode
description: Go module proxy and container registry mirror on each machine of a cluster
type: application
version: 0.7.0
appVersion: 0.7.0
