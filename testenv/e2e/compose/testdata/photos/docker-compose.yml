# A photo server in the shape of Immich's.
name: photos
services:
  server:
    container_name: photos_server
    image: app:${APP_VERSION:-latest}
    extends: {file: hwaccel.yml, service: cpu}
    command: [perl, /app.pl]
    env_file: [.env]
    volumes: ["${UPLOAD_LOCATION}:/data", "/etc/localtime:/etc/localtime:ro"]
    ports: ["80:8000"]
    depends_on:
      redis: {condition: service_started}
      database: {condition: service_healthy}
    healthcheck: {test: [CMD, wget, -qO-, "http://127.0.0.1:8000/version"], interval: 3s}
    restart: always
  machine-learning:
    container_name: photos_machine_learning
    image: app:${APP_VERSION:-latest}
    command: [perl, /app.pl]
    volumes: ["model-cache:/data"]
    restart: always
  redis:
    container_name: photos_redis
    image: redis
    command: [redis-server, --protected-mode, "no"]
    healthcheck: {test: redis-cli ping || exit 1, interval: 3s}
    restart: always
  database:
    container_name: photos_postgres
    image: postgres
    command: [/postgres.sh]
    environment: {PGPASSWORD: "${PGPASSWORD:?}"}
    volumes: ["${DB_DATA_LOCATION}:/var/lib/postgresql/data"]
    shm_size: 128mb
    healthcheck: {test: pg_isready -h /tmp -U postgres, interval: 3s, start_period: 3m, start_interval: 2s}
    restart: always
volumes: {model-cache: {}}
