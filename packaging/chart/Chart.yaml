apiVersion: v2
name: nacre
description: A service registry and configuration centre for clients of Nacos
type: application
version: 0.7.0
appVersion: 0.7.0
kubeVersion: ">=1.25.0-0"
