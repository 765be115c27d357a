apiVersion: v2
name: quorate
description: Quorate, a strongly consistent key-value store with etcd's v3 API
type: application
version: 0.7.0
appVersion: 0.7.0
kubeVersion: ">=1.27.0-0"
keywords: [quorate, etcd, key-value, raft]
