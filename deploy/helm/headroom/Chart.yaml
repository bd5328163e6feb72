apiVersion: v2
name: headroom
description: One region of Headroom, a rate limiter for APIs that run in several regions
type: application
version: 0.5.0
appVersion: 0.5.0
kubeVersion: ">=1.25.0-0"
