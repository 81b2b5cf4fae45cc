# Definitions of services, for drover apply. docs/services.md lists every key.

groups:
  - name: front
    apart: host # place its members on different hosts
    moving: 1

# A key that begins with x- is ignored, so it can hold what several services share.
x-front: &front
  command: [nginx, -g, "daemon off;"]
  restart: on-failure
  run: own
  limits: {memory: 512MiB, cpu: 1.5}
  labels: {tier: front}
  group: front

workloads:
  # An adopted unit. Its host counts only until it is adopted.
  - name: postgres
    unit: postgresql@17-main.service
    host: alpha
    address: 10.0.0.51/24
    labels: {tier: data}
    protect:
      every: 1m
      keep: [1h, 24x1h]
      probes: [{tcp: 5432}]

  - name: cache
    command: [redis-server, --dir, /data]
    user: redis
    volumes: [/srv/cache:/data]
    address: 10.0.0.52/24
    restart: always
    env_file: cache.env # secrets: beside this file, and not in git
    env:
      TZ: Europe/Paris
    protect:
      every: 10s
      copies: 2

  - <<: *front
    name: web-1
    address: 10.0.0.61/24

  - <<: *front
    name: web-2
    address: 10.0.0.62/24
