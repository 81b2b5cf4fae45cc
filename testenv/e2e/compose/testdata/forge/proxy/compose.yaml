services:
  proxy:
    image: nginx
    command: [nginx, -c, /nginx.conf]
    ports: ["${PORT}:80"]
    volumes: ["./nginx.conf:/nginx.conf:ro", "./acme.json:/acme.json"]
    networks: [front]
    restart: unless-stopped
networks: {front: {}}
