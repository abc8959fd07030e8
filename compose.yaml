# One node: `docker compose up`.
#
# Clients in other containers of this network connect to chronik:9092, and clients on a Linux host to localhost:9092. If the host
# cannot route to the container (Docker Desktop, rootless engines), set the address under which the host reaches it:
#
#   CHRONIK_ADVERTISE=localhost:9092 docker compose up

services:
  chronik:
    build: .
    image: chronik
    # The image is built locally, and no registry has it.
    pull_policy: never
    command: ["start"]
    ports:
      - "9092:9092"
      # HTTP: health checks, metrics and cluster status.
      - "6092:6092"
    environment:
      # Taken from the shell that runs `docker compose`, if they are set there.
      - CHRONIK_ADVERTISE
      - CHRONIK_LOG_LEVEL
    volumes:
      - chronik-data:/var/lib/chronik
    stop_grace_period: 60s
    restart: on-failure

volumes:
  chronik-data:
