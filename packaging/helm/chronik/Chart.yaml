apiVersion: v2
name: chronik
description: Kafka-compatible event-streaming server
type: application
version: 0.21.0
appVersion: "0.21.0"
kubeVersion: ">=1.25.0-0"
