# A file server in the shape of Nextcloud's. files.service starts it.
services:
  app:
    image: app
    command: [perl, /app.pl]
    env_file: [env/app.env]
    volumes: ["html:/data"]
    restart: always
  cron:
    image: app
    command: [crond, -f, -c, /crontabs]
    init: true
    volumes: ["html:/data", "./crontabs:/crontabs:ro"]
    restart: always
  web:
    build: ./web
    command: [nginx, -c, /nginx.conf]
    ports: ["80:80"]
    volumes: ["html:/data:ro"]
    depends_on: [app]
    restart: always
volumes: {html: {}}
