apiVersion: v2
name: martlet
description: An etcd-compatible datastore with mutual TLS, for Kubernetes control planes that run as pods
type: application
version: 0.10.0
appVersion: 0.10.0
kubeVersion: ">=1.21.0-0"
keywords: [etcd, datastore, k3s]
