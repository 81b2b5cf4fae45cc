# A share for the staff, besides Debian's share of each home.
groupadd staff-share
install -d -g staff-share -m 2770 /data/share
cat >>/etc/samba/smb.conf <<'END'

[share]
   path = /data/share
   read only = no
   valid users = @staff-share
END

# These are the only changes for drover's sake. A connection to the host's D-Bus does not move, and SIDs depend on the name.
sed -i 's|^\[global\]|&\n   multicast dns register = no\n   netbios name = old|' /etc/samba/smb.conf
systemctl restart smbd nmbd

# A compose project with a named volume, a directory of the host, and a file of settings.
tar -ch /usr/bin/redis-server $(ldd /usr/bin/redis-server | grep -o '/[^ :]* ') 2>/dev/null | docker import - redis
mkdir -p /opt/tickets/archive
cd /opt/tickets
echo PASSWORD=secret >.env
cat >compose.yaml <<'END'
services:
  open:
    image: redis
    command: /usr/bin/redis-server --dir /data --appendonly yes --appendfsync always --save "" --requirepass ${PASSWORD}
    ports: ["6380:6379"]
    volumes: ["open:/data"]
    restart: unless-stopped
  archive:
    image: redis
    command: /usr/bin/redis-server --dir /data --appendonly yes --appendfsync always --save "" --requirepass ${PASSWORD}
    ports: ["6381:6379"]
    volumes: ["./archive:/data"]
    restart: unless-stopped
volumes:
  open:
END
docker compose up -d
