# A git server behind a proxy, in the shape of Gitea's.
include: [proxy/compose.yaml]
services:
  server:
    image: forge
    command: [sh, -c, "git init -q -b main /data; exec perl /app.pl"]
    environment: {STORE: git}
    env_file: [server.env]
    volumes: ["./data:/data"]
    ports: ["9418:9418"]
    networks: [front, back]
    restart: unless-stopped
  transport:
    image: forge
    command: [/usr/lib/git-core/git-daemon, --export-all, --reuseaddr]
    init: true
    network_mode: service:server
    volumes: ["./data:/data:ro"]
    restart: unless-stopped
networks:
  back: {internal: true}
