# One node: `docker compose up`.
#
# Clients on the host connect to localhost:9092, and clients in other containers of this network to chronik:9092. For clients on
# other machines, give the name and the port under which they reach the host:
#
#   CHRONIK_ADVERTISE=host.example.com:9092 docker compose up

services:
  chronik:
    build: .
    image: chronik
    # The image is built locally, and no registry has it.
    pull_policy: never
    command: ["start"]
    ports:
      # The host has a listener of its own, because it may have no route to containers (Docker Desktop, rootless engines).
      - "9092:19092"
      # HTTP: health checks, metrics and cluster status.
      - "6092:6092"
    environment:
      - KAFKA_LISTENERS=PLAINTEXT://:9092,HOST://:19092
      - KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://chronik:9092,HOST://${CHRONIK_ADVERTISE:-localhost:9092}
      - KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT
      # These listeners also apply to a volume from before 0.12.
      - CHRONIK_KAFKA_VARIABLES=true
      # Taken from the shell that runs `docker compose`, if it is set there.
      - CHRONIK_LOG_LEVEL
    healthcheck:
      test: ["CMD", "chronik-server", "topic", "list", "--bootstrap-server", "localhost:9092"]
      interval: 5s
    volumes:
      - chronik-data:/var/lib/chronik
    stop_grace_period: 60s
    restart: on-failure

volumes:
  chronik-data:
