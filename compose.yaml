# A cluster for trying Shoal, with each server in its own container: see "Containers" in docs/start/install.md.
name: shoal

x-shoal: &shoal
  image: localhost/shoal
  pull_policy: never
  depends_on:
    key: {condition: service_completed_successfully}

services:
  key:
    image: localhost/shoal
    build: {context: ., dockerfile: Containerfile}
    pull_policy: build
    command: [sh, -c, "test -e /etc/shoal/cluster.key || shoal key create --meta metaserver"]
    volumes: ["config:/etc/shoal"]
  metaserver:
    <<: *shoal
    command: shoal-metaserver --data /data
    volumes: ["config:/etc/shoal:ro", "metaserver:/data"]
  chunkserver-1:
    <<: *shoal
    command: shoal-chunkserver --data /data --name chunkserver-1
    volumes: ["config:/etc/shoal:ro", "chunkserver-1:/data"]
  chunkserver-2:
    <<: *shoal
    command: shoal-chunkserver --data /data --name chunkserver-2
    volumes: ["config:/etc/shoal:ro", "chunkserver-2:/data"]
  chunkserver-3:
    <<: *shoal
    command: shoal-chunkserver --data /data --name chunkserver-3
    volumes: ["config:/etc/shoal:ro", "chunkserver-3:/data"]
  client:
    <<: *shoal
    command: [sh, -c, "mkdir -p /mnt/shoal && exec shoal mount -f /mnt/shoal"]
    depends_on: [metaserver, chunkserver-1, chunkserver-2, chunkserver-3]
    restart: on-failure
    healthcheck: {test: mountpoint -q /mnt/shoal, interval: 2s, start_period: 1m}
    devices: [/dev/fuse]
    cap_add: [SYS_ADMIN]
    security_opt: [apparmor=unconfined]
    volumes: ["config:/etc/shoal:ro"]

volumes:
  config:
  metaserver:
  chunkserver-1:
  chunkserver-2:
  chunkserver-3:
