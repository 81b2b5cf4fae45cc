"""Uses a server on this host: use.py SERVER VERB ROUNDS.

ready succeeds if it answers. store adds the data of the last round, and read expects that of all rounds. explore uses
functions that neither of those does.
"""
import ftplib, hashlib, http.server, imaplib, os, smtplib, socket, struct, subprocess, sys, threading, time
import urllib.error, urllib.request
from concurrent.futures import ThreadPoolExecutor

ADDRESS, LOCAL = "10.77.0.50", "127.0.0.1"
socket.setdefaulttimeout(20)


def sh(script):
    return subprocess.run(["sh", "-ec", script], check=True, stdout=subprocess.PIPE, text=True, stdin=subprocess.DEVNULL).stdout


def has(text, part):
    assert part in text, f"{part!r} is not in {text[:2000]!r}"


def get(url, status=200, method=None, **headers):
    try:
        answer = urllib.request.urlopen(urllib.request.Request(url, headers=headers, method=method))
    except urllib.error.HTTPError as refusal:
        answer = refusal
    body = answer.read().decode("latin-1")
    assert answer.status == status, f"{url}: {answer.status} {body[:500]}"
    return body


def talk(where, send, until):
    """Sends text, and returns the answer once it has a part."""
    with socket.socket(socket.AF_UNIX) if isinstance(where, str) else socket.socket() as s:
        s.connect(where)
        s.sendall(send.encode())
        text = ""
        while until not in text:
            more = s.recv(65536)
            assert more, f"{until!r} is not in {text!r}"
            text += more.decode("latin-1")
        return text


def eventually(check):
    for _ in range(200):
        try:
            return check()
        except (AssertionError, OSError, subprocess.CalledProcessError):
            time.sleep(0.1)
    check()


def at_once(call, arguments):
    with ThreadPoolExecutor(len(arguments)) as pool:
        list(pool.map(call, arguments))


def resolve(host, name, kind=1, tcp=False, network=1):
    """Asks a name server, which must have a record."""
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    query = struct.pack(">6H", 7, 0x100, 1, 0, 0, 0) + labels + struct.pack(">BHH", 0, kind, network)
    with socket.socket(type=socket.SOCK_STREAM if tcp else socket.SOCK_DGRAM) as s:
        s.settimeout(5)
        s.connect((host, 53))
        s.send(struct.pack(">H", len(query)) + query if tcp else query)
        answer = s.recv(4096)[2 if tcp else 0:]
    assert answer[3] & 15 == 0 and answer[7] > 0, f"{name} at {host}: {answer}"


def origin(port):
    """Starts a web server for a proxy, until this program ends."""
    class Echo(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(200)
            self.send_header("Content-Length", str(len(self.path)))
            self.end_headers()
            self.wfile.write(self.path.encode())

    threading.Thread(target=http.server.HTTPServer((LOCAL, port), Echo).serve_forever, daemon=True).start()


def write(path, text):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "w") as f:
        f.write(text)


class Server:
    """A server that stores nothing for its clients."""

    def store(self, n):
        self.ready()

    def read(self, n):
        self.ready()


class Web(Server):
    root, url = "/var/www/html", f"http://{ADDRESS}"

    def ready(self):
        get(self.url + "/missing", 404)

    def store(self, n):
        write(f"{self.root}/page{n}.html", f"page {n} " * 1000)

    def read(self, n):
        has(get(f"{self.url}/page{n}.html"), f"page {n}")

    def explore(self):
        assert get(self.url + "/page1.html", 206, Range="bytes=0-3") == "page"
        get(self.url + "/page1.html", method="HEAD")
        at_once(self.read, [1] * 60)
        sh("for f in /etc/logrotate.d/apache2 /etc/logrotate.d/nginx /etc/logrotate.d/lighttpd; do test ! -e $f || logrotate -f $f; done")
        eventually(lambda: self.read(1))


class Apache(Web):
    def explore(self):
        has(get(f"http://{LOCAL}/server-status?auto"), "BusyWorkers")
        super().explore()


class Caddy(Web):
    root = "/usr/share/caddy"

    def explore(self):
        has(get("http://localhost:2019/config/"), "file_server")
        super().explore()


class Lighttpd(Web):
    pass


class Nginx(Web):
    pass


class HAProxy(Server):
    admin = "/run/haproxy/admin.sock"

    def ready(self):
        talk(self.admin, "show info\n", "Uptime")

    def explore(self):
        talk(self.admin, "show threads\n", "Thread")
        talk("/run/haproxy-master.sock", "show proc\nquit\n", "worker")


class Squid(Server):
    def ready(self):
        talk((LOCAL, 3128), "nonsense\r\n\r\n", "400")

    def explore(self):
        talk((ADDRESS, 3128), f"GET http://{LOCAL}:25/ HTTP/1.0\r\n\r\n", "403")
        talk((LOCAL, 3128), f"GET http://{LOCAL}:3128/squid-internal-mgr/info HTTP/1.0\r\n\r\n", "HTTP/1.1")
        sh("squid -k rotate")


class Varnish(Server):
    def ready(self):
        has(sh("varnishadm -t 2 status"), "running")
        get(f"http://{ADDRESS}:6081/none", 503)

    def explore(self):
        origin(8080)
        path = f"/page{time.time()}"
        eventually(lambda: has(get(f"http://{ADDRESS}:6081{path}"), path))
        sh("varnishadm ban req.url == /page")
        has(sh("varnishstat -1 -t 2 -f MAIN.client_req"), "client_req")


class Node(Server):
    url = f"http://{ADDRESS}:3000"

    def ready(self):
        has(get(self.url + "/get/ping"), "pong")

    def store(self, n):
        get(f"{self.url}/put/{n}/note{n}")

    def read(self, n):
        has(get(f"{self.url}/get/{n}"), f"note{n}")

    def explore(self):
        for _ in range(300):
            has(get(self.url + "/fetch"), "pong")
        has(get(self.url + "/spawn"), "child")
        has(get(self.url + "/file"), ".")


class PHP(Server):
    def run(self, code):
        path = f"/var/www/html/{hashlib.sha256(code.encode()).hexdigest()}.php"
        write(path, "<?php " + code)
        return sh(f"SCRIPT_FILENAME={path} REQUEST_METHOD=GET cgi-fcgi -bind -connect /run/php/php8.4-fpm.sock")

    def ready(self):
        has(self.run("echo 6 * 7;"), "42")

    def store(self, n):
        self.run(f"session_id('s{n}'); session_start(); $_SESSION['v'] = 'value{n}';")

    def read(self, n):
        has(self.run(f"session_id('s{n}'); session_start(); echo $_SESSION['v'];"), f"value{n}")

    def explore(self):
        has(self.run("echo shell_exec('id -un'), preg_replace('/a+/', 'b', 'caat'), strlen(random_bytes(9));"), "www-data\ncbt9")
        at_once(self.run, [f"usleep(300000 + {i});" for i in range(8)])


class Prometheus(Server):
    url = f"http://{ADDRESS}:9090"

    def ready(self):
        get(self.url + "/-/ready")

    def explore(self):
        eventually(lambda: has(get(self.url + "/api/v1/query?query=count(up)"), '"value"'))
        has(get(self.url + "/api/v1/status/tsdb"), "headStats")


class Registry(Server):
    """Its default settings make a user whose password only the log has."""
    url = f"http://{ADDRESS}:5000"

    def ready(self):
        get(self.url + "/")

    def explore(self):
        get(self.url + "/v2/_catalog", 401)


class Etcd(Server):
    def ready(self):
        sh("etcdctl --command-timeout 2s get none")

    def store(self, n):
        sh(f"etcdctl put key{n} value{n}")

    def read(self, n):
        has(sh(f"etcdctl get key{n}"), f"value{n}")

    def explore(self):
        sh("etcdctl defrag; etcdctl lease grant 60; etcdctl snapshot save /tmp/snapshot; rm /tmp/snapshot")


class LDAP(Server):
    admin = "-Q -Y EXTERNAL -H ldapi:///"

    def ready(self):
        has(sh(f"ldapsearch -x -H ldap://{ADDRESS} -b '' -s base namingContexts"), "dc=")

    def store(self, n):
        sh(f"printf 'dn: cn=s{n},cn=schema,cn=config\\nobjectClass: olcSchemaConfig\\ncn: s{n}\\n' | ldapadd {self.admin}")

    def read(self, n):
        has(sh(f"ldapsearch {self.admin} -b cn=schema,cn=config -s one dn"), f"s{n},")

    def explore(self):
        base = sh(f"ldapsearch -x -H ldap://{ADDRESS} -LLL -b '' -s base namingContexts").split("namingContexts: ")[1].strip()
        has(sh(f"ldapsearch -x -H ldap://{ADDRESS} -b {base}"), "organization")
        has(sh("slapcat"), "organization")


class MariaDB(Server):
    def sql(self, text):
        return sh(f'mariadb -Ne "{text}"')

    def ready(self):
        self.sql("select 1")

    def store(self, n):
        self.sql(f"create database d{n}; use d{n}; create table t (i int primary key, s char(200)); insert t select seq, seq from seq_1_to_20000;"
                 "flush tables t for export")

    def read(self, n):
        has(self.sql(f"select sum(i), sum(s) from d{n}.t"), "200010000\t200010000")

    def explore(self):
        self.sql("use d1; alter table t force; update t set s = concat(s, '.0') where s not like '%.%'; flush tables t for export")
        has(self.sql("check table d1.t"), "OK")
        has(sh("mariadb-dump d1 | tail -1"), "Dump completed")
        has(sh("ls -l /proc/$(systemctl show -P MainPID mariadb)/fd"), "io_uring")


class Memcached(Server):
    at = (LOCAL, 11211)

    def ready(self):
        talk(self.at, "version\r\n", "VERSION")

    def store(self, n):
        talk(self.at, f"set k{n} 0 0 2\r\nv{n}\r\n", "STORED")

    def read(self, n):
        has(talk(self.at, f"get k{n}\r\n", "END"), f"v{n}")

    def explore(self):
        talk(self.at, f"set large 0 0 700000\r\n{'x' * 700000}\r\n", "STORED")
        talk(self.at, "lru_crawler metadump all\r\n", "END")


class Postgres(Server):
    def sql(self, text):
        return sh(f'cd /; runuser -u postgres -- psql -Atc "{text}"')

    def ready(self):
        self.sql("select 1")

    def store(self, n):
        self.sql(f"create table t{n} as select generate_series(1, 20000) i")

    def read(self, n):
        has(self.sql(f"select sum(i) from t{n}"), "200010000")

    def explore(self):
        has(self.sql("set debug_parallel_query = on; select count(*) from t1"), "20000")
        self.sql("vacuum full t1")
        sh("cd /; runuser -u postgres -- pg_basebackup -c fast -X fetch -Ft -D - >/dev/null")


class Redis(Server):
    def ready(self):
        has(sh("redis-cli ping"), "PONG")

    def store(self, n):
        sh(f"redis-cli set k{n} v{n}")

    def read(self, n):
        has(sh(f"redis-cli get k{n}"), f"v{n}")

    def explore(self):
        has(sh("redis-cli eval 'return 6 * 7' 0"), "42")
        has(sh("redis-cli --rdb /tmp/copy.rdb 2>&1; rm /tmp/copy.rdb"), "success")


class Beanstalkd(Server):
    at = (LOCAL, 11300)

    def ready(self):
        talk(self.at, "list-tubes\r\n", "default")

    def store(self, n):
        talk(self.at, f"use t{n}\r\nput 0 0 60 4\r\njob{n}\r\n", "INSERTED")

    def read(self, n):
        talk(self.at, f"use t{n}\r\npeek-ready\r\n", f"job{n}")

    def explore(self):
        talk(self.at, "put 0 1 60 4\r\nlate\r\nreserve-with-timeout 10\r\n", "RESERVED")


class Dovecot(Server):
    def login(self):
        session = imaplib.IMAP4_SSL(ADDRESS)
        session.login("carol", "secret")
        return session

    def ready(self):
        self.login().logout()

    def store(self, n):
        session = self.login()
        session.create("kept")
        assert session.append("kept", None, None, f"Subject: mail{n}\r\n\r\ntext\r\n".encode())[0] == "OK"
        session.logout()

    def read(self, n):
        session = self.login()
        session.select("kept")
        assert session.search(None, "SUBJECT", f"mail{n}")[1] != [b""]
        session.logout()

    def explore(self):
        session = self.login()
        session.select("kept")
        assert session.store("1", "+FLAGS", "\\Flagged")[0] == "OK"
        has(sh("doveadm mailbox list -u carol"), "kept")
        session.logout()


class IRC(Server):
    def say(self, text, until):
        talk((ADDRESS, 6667), f"NICK n{time.time_ns() % 10**8}\r\nUSER u 0 * :u\r\n{text}", until)

    def ready(self):
        self.say("", " 001 ")

    def explore(self):
        self.say("JOIN #room\r\nTOPIC #room :news\r\nLIST\r\n", " 323 ")


class Mosquitto(Server):
    def ready(self):
        sh("mosquitto_pub -t ping -m 1")

    def store(self, n):
        sh(f"mosquitto_pub -q 1 -r -t kept/{n} -m value{n}")

    def read(self, n):
        has(sh(f"mosquitto_sub -C 1 -W 10 -t kept/{n}"), f"value{n}")

    def explore(self):
        sh("mosquitto_pub -V 5 -q 2 -t other -m 1; mosquitto_sub -C 1 -W 20 -t '$SYS/broker/version'")


class NATS(Server):
    def ready(self):
        talk((LOCAL, 4222), "PING\r\n", "PONG")

    def explore(self):
        talk((LOCAL, 4222), "CONNECT {}\r\nSUB news.* 1\r\nPUB news.a 5\r\nhello\r\n", "hello")


class Postfix(Server):
    def ready(self):
        smtplib.SMTP(ADDRESS, local_hostname="client").quit()

    def send(self, subject, tls=False):
        with smtplib.SMTP(ADDRESS, local_hostname="client") as session:
            if tls:
                session.starttls()
            session.sendmail("a@example.org", "carol@localhost", f"Subject: {subject}\r\n\r\ntext\r\n")
        eventually(lambda: has(sh("cat /var/mail/carol"), subject))

    def store(self, n):
        self.send(f"mail{n}")

    def read(self, n):
        has(sh("cat /var/mail/carol"), f"mail{n}")

    def explore(self):
        self.send(f"secure{time.time()}", tls=True)
        subject = f"local{time.time()}"
        sh(f"echo 'Subject: {subject}' | sendmail carol; postqueue -f")
        eventually(lambda: has(sh("cat /var/mail/carol"), subject))


class RabbitMQ(Server):
    def channel(self):
        import pika
        return pika.BlockingConnection(pika.ConnectionParameters(LOCAL)).channel()

    def ready(self):
        self.channel()

    def store(self, n):
        import pika
        channel = self.channel()
        channel.confirm_delivery()
        channel.queue_declare(f"q{n}", durable=True)
        channel.basic_publish("", f"q{n}", f"value{n}", pika.BasicProperties(delivery_mode=2))

    def read(self, n):
        eventually(lambda: has(str(self.channel().basic_get(f"q{n}")), f"value{n}"))

    def explore(self):
        self.channel().queue_declare("quorum", durable=True, arguments={"x-queue-type": "quorum"})
        has(sh("rabbitmqctl -q list_queues"), "q1")


class Bind(Server):
    def ready(self):
        eventually(lambda: resolve(ADDRESS, "version.bind", kind=16, network=3))  # it answers that only three times a second

    def explore(self):
        for host in [LOCAL, ADDRESS]:
            resolve(host, "version.bind", kind=16, network=3, tcp=True)
        has(sh("rndc status; rndc flush; rndc scan"), "server is up")


class Dnsmasq(Server):
    def ready(self):
        resolve(ADDRESS, "localhost")

    def explore(self):
        resolve(ADDRESS, "localhost", tcp=True)
        resolve(LOCAL, "1.0.0.127.in-addr.arpa", kind=12)


class Unbound(Server):
    def ready(self):
        resolve(LOCAL, "localhost")

    def explore(self):
        sh("unbound-control local_data new.test. A 192.0.2.1")
        resolve(LOCAL, "new.test", tcp=True)


class FTP(Server):
    def login(self):
        return ftplib.FTP(ADDRESS, "carol", "secret")

    def ready(self):
        self.login().quit()

    def store(self, n):
        write(f"/home/carol/file{n}", f"value{n}")

    def read(self, n):
        lines = []
        with self.login() as session:
            session.retrlines(f"RETR file{n}", lines.append)
        assert lines == [f"value{n}"]

    def explore(self):
        with self.login() as session:
            session.set_pasv(False)
            assert "file1" in session.nlst()


class Samba(Server):
    def client(self, commands):
        return sh(f"smbclient //{ADDRESS}/carol -U carol%secret -c '{commands}'")

    def ready(self):
        self.client("ls")

    def store(self, n):
        write(f"/home/carol/file{n}", f"value{n}")

    def read(self, n):
        has(self.client(f"get file{n} -"), f"value{n}")

    def explore(self):
        has(sh(f"smbclient -L {ADDRESS} -U carol%secret"), "print$")
        has(sh("smbcontrol smbd ping"), "PONG")


class SSH(Server):
    def ready(self):
        talk((ADDRESS, 22), "", "SSH-2.0")

    def explore(self):
        sh("rm -f /run/key; ssh-keygen -qN '' -t ed25519 -f /run/key; mkdir -p /root/.ssh; cat /run/key.pub >>/root/.ssh/authorized_keys")
        has(sh(f"ssh -i /run/key -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null root@{ADDRESS} -tt tty"), "/dev/pts/")


def main(name, verb, rounds):
    server = next(kind for key, kind in globals().items() if key.lower() == name and isinstance(kind, type))()
    if verb == "store":
        server.store(int(rounds))
    elif verb == "read":
        for n in range(1, int(rounds) + 1):
            server.read(n)
    else:
        getattr(server, verb)()


main(*sys.argv[1:])
