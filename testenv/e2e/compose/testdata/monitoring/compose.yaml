# A monitoring stack in the shape of dockprom. Its agents watch the host, so it moves cold.
services:
  prometheus:
    image: prometheus
    command: [prometheus, --config.file=/prometheus.yml, --storage.tsdb.path=/data]
    volumes: ["./prometheus.yml:/prometheus.yml", "metrics:/data"]
    ports: ["9090:9090"]
    restart: unless-stopped
  node-exporter:
    image: node-exporter
    command: [prometheus-node-exporter, --path.rootfs=/host, --collector.disable-defaults, --collector.loadavg]
    pid: host
    volumes: ["/:/host:ro,rslave"]
    restart: unless-stopped
  containers:
    image: app
    command:
      - perl
      - -MIO::Socket::UNIX
      - -e
      - $$SIG{TERM} = sub { exit }; $$s = IO::Socket::UNIX->new("/var/run/docker.sock") or die; print $$s "GET /events HTTP/1.0\r\n\r\n"; print while <$$s>
    tty: true
    volumes: ["/var/run/docker.sock:/var/run/docker.sock"]
    restart: unless-stopped
  dashboard:
    image: app
    command: [perl, /app.pl]
    env_file: [dashboard.env]
    volumes: ["dashboards:/data"]
    ports: ["80:8000"]
    depends_on: [prometheus]
    restart: unless-stopped
volumes: {metrics: {}, dashboards: {}}
