apiVersion: v2
name: warifu
description: Nodes, coordinators and gateways of a Warifu threshold signing cluster
type: application
version: 0.6.0
appVersion: "0.6.0"
# A node's id is its pod's ordinal, which needs `ordinals.start`.
kubeVersion: ">=1.31.0-0"
