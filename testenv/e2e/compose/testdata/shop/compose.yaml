# An application whose schema is migrated by a service that runs once.
services:
  db:
    image: redis
    command: [redis-server, --protected-mode, "no", --dir, /data, --appendonly, "yes"]
    volumes: ["data:/data"]
    healthcheck: {test: [CMD, redis-cli, ping], interval: 2s}
    restart: always
  migrate:
    image: migrations
    command: [sh, -c, "cat /VERSION /schema/first.sql > /log/applied"]
    volumes: ["./schema:/schema:ro", "./log:/log"]
    depends_on:
      db: {condition: service_healthy}
  app:
    image: app
    command: [perl, /app.pl]
    environment: {STORE: redis, DB_HOST: db}
    env_file: [../shop-settings/app.env]
    secrets: [token]
    depends_on:
      migrate: {condition: service_completed_successfully}
    restart: always
  archive:
    image: archive
    profiles: [archive]
    command: [sleep, "1000000"]
    init: true
    volumes: ["archive:/data", /anonymous]
    restart: unless-stopped
volumes: {data: {}, archive: {}}
secrets:
  token: {file: secrets/token}
