# Sets up a server that delivers to the system's users, as postfix and dovecot do. It runs as root, and they have no process.
useradd -m -u 1000 -s /bin/bash -G sudo,mail ann
useradd -u 1001 bob
useradd -r -u 640 filter
printf 'ann:first\nbob:first\n' | chpasswd
install -o bob -g mail -m 660 /dev/null /var/mail/bob
install -m 755 /dev/stdin /usr/local/bin/mta <<'END'
#!/usr/bin/python3
import http.server, pwd
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200 if self.path[1:] in [user.pw_name for user in pwd.getpwall()] else 550)
        self.end_headers()
http.server.HTTPServer(('', 2500), Handler).serve_forever()
END
cat >/etc/systemd/system/mta.service <<'END'
[Service]
ExecStartPre=test ! -e /run/broken
ExecStart=/usr/local/bin/mta
ExecStopPost=sh -c 'test ! -e /run/late || chpasswd </run/late'
[Install]
WantedBy=multi-user.target
END
systemctl -q enable --now mta
