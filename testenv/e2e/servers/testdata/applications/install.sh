# A ledger in /opt. Only its settings name its data, and it opens that for each request.
useradd --system --home-dir /nonexistent ledger
mkdir -p /opt/ledger/plugins /data
install -d -o ledger -g ledger -m 750 /data/ledger /var/spool/receipts /var/backups/ledger
head -c 6M /dev/urandom >/opt/ledger/assets.bin
echo '{"database": "/data/ledger/orders.db", "receipts": "/var/spool/receipts"}' >/etc/ledger.json
cat >/opt/ledger/ledger.py <<'END'
import contextlib, http.server, json, os, runpy, sqlite3, sys

with open("/etc/ledger.json") as f:
    settings = json.load(f)


def query(text, *values):
    with contextlib.closing(sqlite3.connect(settings["database"])) as db, db:
        db.execute("create table if not exists orders (name)")
        return [row[0] for row in db.execute(text, values)]


class Handler(http.server.BaseHTTPRequestHandler):
    def do_PUT(self):
        name = os.path.basename(self.path)
        query("insert into orders values (?)", name)
        with open(os.path.join(settings["receipts"], name), "wb") as f:
            f.write(self.rfile.read(int(self.headers["Content-Length"])))
        self.answer("stored")

    def do_GET(self):
        match self.path.split("/")[1:]:
            case ["orders"]:
                self.answer(" ".join(query("select name from orders")))
            case ["receipts", name]:
                with open(os.path.join(settings["receipts"], name)) as f:
                    self.answer(f.read())
            case ["plugins", name]:
                self.answer(runpy.run_path(f"/opt/ledger/plugins/{name}.py")["NAME"])

    def answer(self, text):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(text.encode())


if sys.argv[1:] == ["export"]:
    print(*query("select name from orders"))
else:
    http.server.HTTPServer(("127.0.0.1", 8001), Handler).serve_forever()
END
cat >/etc/systemd/system/ledger.service <<'END'
[Service]
User=ledger
ExecStart=/usr/bin/python3 /opt/ledger/ledger.py
Restart=on-failure
[Install]
WantedBy=multi-user.target
END
cat >/etc/systemd/system/ledger-export.service <<'END'
[Service]
Type=oneshot
User=ledger
ExecStart=/bin/sh -c 'python3 /opt/ledger/ledger.py export >/var/backups/ledger/orders'
END
printf '[Timer]\nOnCalendar=yearly\n[Install]\nWantedBy=timers.target\n' >/etc/systemd/system/ledger-export.timer

# A wiki in ann's home, which reads its settings only at its start.
useradd --create-home --shell /bin/bash ann
chmod 711 /home/ann
runuser -u ann -- sh -e <<'END'
cd /home/ann
mkdir -p wiki pages-2019 public_html .config .ssh
ln -s pages-2019 pages
echo '{"pages": "/home/ann/pages", "title": "Our wiki"}' >.config/wiki.json
echo 'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA ann' >.ssh/authorized_keys
chmod 700 .ssh
cat >wiki/wiki.js <<'JS'
const fs = require("fs"), path = require("path");
const settings = JSON.parse(fs.readFileSync(process.env.HOME + "/.config/wiki.json"));
require("http").createServer((request, response) => {
  const page = path.join(settings.pages, path.basename(request.url));
  if (request.method == "PUT") {
    request.pipe(fs.createWriteStream(page)).on("close", () => response.end("stored"));
  } else {
    response.end(settings.title + ": " + (fs.existsSync(page) ? fs.readFileSync(page) : "no such page"));
  }
}).listen(8002, "127.0.0.1");
JS
echo '0 0 29 2 * tar -C /home/ann -chf /home/ann/pages.tar pages' | crontab -
END
cat >/etc/systemd/system/wiki.service <<'END'
[Service]
User=ann
ExecStart=/usr/bin/node /home/ann/wiki/wiki.js
Restart=on-failure
[Install]
WantedBy=multi-user.target
END

# nginx is in front of both.
cat >/etc/nginx/sites-available/company <<'END'
server {
	listen 80;
	location /ledger/ { proxy_pass http://127.0.0.1:8001/; }
	location /wiki/ { proxy_pass http://127.0.0.1:8002/; }
	location /ann/ { alias /home/ann/public_html/; }
}
END
ln -s ../sites-available/company /etc/nginx/sites-enabled
rm /etc/nginx/sites-enabled/default

# Things that no service ever opens.
install /usr/bin/sleep /usr/local/bin/probe
ln /usr/local/bin/probe /usr/local/sbin/probe
python3 -c 'import os, struct; os.setxattr("/usr/local/bin/probe", "security.capability", struct.pack("<5I", 0x02000001, 1 << 13, 0, 0, 0))'

systemctl enable --now ledger wiki nginx ledger-export.timer
