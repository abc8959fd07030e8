apiVersion: v2
name: chronik
description: Kafka-compatible event-streaming server
type: application
version: 0.20.5
appVersion: "0.20.5"
kubeVersion: ">=1.25.0-0"
