# Written for apache/kafka: three voters, each with ports of its own.
x-broker: &broker
  image: chronik
  healthcheck:
    test: /opt/kafka/bin/kafka-metadata-quorum.sh --bootstrap-server localhost:19092 describe --status

x-cluster: &cluster
  CLUSTER_ID: q1Sh-9_ISia_zwGINzRvyQ
  KAFKA_PROCESS_ROLES: broker,controller
  KAFKA_CONTROLLER_QUORUM_VOTERS: 0@broker-0:9093,1@broker-1:9093,2@broker-2:9093
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_INTER_BROKER_LISTENER_NAME: INSIDE
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CONTROLLER:PLAINTEXT,INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT

services:
  broker-0:
    <<: *broker
    ports: ["10000:10000"]
    environment:
      <<: *cluster
      KAFKA_NODE_ID: 0
      KAFKA_LISTENERS: OUTSIDE://:10000,INSIDE://:19092,CONTROLLER://broker-0:9093
      KAFKA_ADVERTISED_LISTENERS: OUTSIDE://localhost:10000,INSIDE://broker-0:19092
  broker-1:
    <<: *broker
    ports: ["10001:10001"]
    environment:
      <<: *cluster
      KAFKA_NODE_ID: 1
      KAFKA_LISTENERS: OUTSIDE://:10001,INSIDE://:19092,CONTROLLER://broker-1:9093
      KAFKA_ADVERTISED_LISTENERS: OUTSIDE://localhost:10001,INSIDE://broker-1:19092
  broker-2:
    <<: *broker
    ports: ["10002:10002"]
    environment:
      <<: *cluster
      KAFKA_NODE_ID: 2
      KAFKA_LISTENERS: OUTSIDE://:10002,INSIDE://:19092,CONTROLLER://broker-2:9093
      KAFKA_ADVERTISED_LISTENERS: OUTSIDE://localhost:10002,INSIDE://broker-2:19092
  setup:
    image: chronik
    depends_on: [broker-0, broker-1, broker-2]
    command: >
      bash -ec 'for copies in 3 1; do
      /opt/kafka/bin/kafka-topics.sh --bootstrap-server broker-0:19092 --create --topic copies-$$copies --replication-factor $$copies;
      echo first | /opt/kafka/bin/kafka-console-producer.sh --bootstrap-server broker-1:19092 --topic copies-$$copies;
      done'
