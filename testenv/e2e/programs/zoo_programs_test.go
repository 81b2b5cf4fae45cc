package programs

// zooProgram is a program as Debian ships it, and a client that knows what it must answer.
type zooProgram struct {
	name  string
	short bool // it moves quickly: it is moved unless others are named
	// configure is a script for both hosts: what an administrator sets so that the program serves the network.
	configure string
	// prepare is a script for the host of the first start: the program's content.
	prepare string
	command []string // that starts it by hand
	unit    string   // that Debian has for it; "" if a plain one is written for the command
	stays   []string // what it leaves on the host that it was started on, besides the directories that move
	takes   []string // directories that must be found for it
	clients int      // that ask it at the same time; 0 is one
	connect connecting
	logsIn  bool // its clients get sessions of systemd-logind
}

// zoo are the programs that TestZoo moves. Debian's packages of them are in the hosts' root file system or in zooExtras.
var zoo = []zooProgram{
	{
		name: "redis", short: true, unit: "redis-server",
		configure: `printf '%s\n' 'bind *' 'protected-mode no' 'appendonly yes' >> /etc/redis/redis.conf`,
		command:   []string{"runuser", "-u", "redis", "--", "redis-server", "/etc/redis/redis.conf", "--daemonize", "no"},
		takes:     []string{"/var/lib/redis", "/var/log/redis"},
		clients:   4, connect: redisClient,
	},
	{
		name: "nginx", unit: "nginx",
		prepare: staticPage,
		command: []string{"nginx", "-g", "daemon off;"},
		takes:   []string{"/var/lib/nginx", "/var/log/nginx"},
		stays:   []string{"/run/nginx.pid"},
		clients: 4, connect: pageClient,
	},
	{
		name: "postgres", short: true, unit: "postgresql@17-main",
		configure: `pg_conftool 17 main set listen_addresses '*'
			echo "host all all 10.77.0.0/24 trust" >> /etc/postgresql/17/main/pg_hba.conf`,
		command: []string{"pg_ctlcluster", "--foreground", "17", "main", "start"},
		takes:   []string{"/run/postgresql", "/var/lib/postgresql/17/main"},
		clients: 4, connect: sqlClient("/usr/lib/postgresql/17/bin/psql", "-XAtq", "-v", "ON_ERROR_STOP=1", "-U", "postgres", "-h"),
	},
	{
		name: "mariadb", unit: "mariadb",
		configure: `systemd-tmpfiles --create mariadb.conf
			printf '%s\n' '[mysqld]' 'bind-address = 0.0.0.0' 'init-file = /etc/mysql/first.sql' > /etc/mysql/mariadb.conf.d/90-zoo.cnf
			printf '%s;\n' "create database if not exists test" "create user if not exists visitor" "grant all on test.* to visitor" > /etc/mysql/first.sql`,
		command: []string{"mariadbd", "--user=mysql"},
		takes:   []string{"/run/mysqld", "/var/lib/mysql"},
		clients: 4, connect: sqlClient("mariadb", "--skip-ssl", "--batch", "--skip-column-names", "--unbuffered", "--user=visitor", "--database=test", "--host"),
	},
	{
		name: "apache", unit: "apache2",
		prepare: staticPage,
		command: []string{"apache2ctl", "-D", "FOREGROUND"},
		takes:   []string{"/run/apache2", "/var/log/apache2"},
		stays:   []string{"/run/lock"},
		clients: 4, connect: pageClient,
	},
	{
		name: "memcached", unit: "memcached",
		configure: `sed -i '/^-l /d' /etc/memcached.conf`,
		command:   []string{"memcached", "-u", "memcache"},
		clients:   4, connect: memcachedClient,
	},
	{
		name: "rabbitmq", unit: "rabbitmq-server",
		configure: `cd /etc/rabbitmq; echo "loopback_users = none" > rabbitmq.conf; echo NODENAME=rabbit@localhost >> rabbitmq-env.conf`,
		command:   []string{"rabbitmq-server"},
		takes:     []string{"/var/lib/rabbitmq", "/var/log/rabbitmq"},
		clients:   2, connect: rabbitClient,
	},
	{
		name:      "node",
		configure: appFile("/srv/app/server.js", nodeApp),
		command:   []string{"node", "/srv/app/server.js"},
		clients:   4, connect: countClient,
	},
	{
		name:      "java",
		configure: appFile("/srv/app/Server.java", javaApp),
		command:   []string{"java", "/srv/app/Server.java"},
		clients:   4, connect: countClient,
	},
	{
		name:    "php",
		prepare: appFile("/srv/site/index.php", phpApp),
		command: []string{"php", "-S", "0.0.0.0:8080", "-t", "/srv/site"},
		takes:   []string{"/srv/site", "/var/lib/php/sessions"},
		clients: 4, connect: countClient,
	},
	{
		name: "prometheus", unit: "prometheus",
		command: []string{"runuser", "-u", "prometheus", "prometheus"},
		takes:   []string{"/var/lib/prometheus/metrics2"},
		connect: prometheusClient,
	},
	{
		name:    "sqlite",
		prepare: appFile("/srv/shop/app.py", sqliteApp),
		command: []string{"python3", "/srv/shop/app.py"},
		takes:   []string{"/srv/shop"},
		clients: 4, connect: countClient,
	},
	{
		name:    "ffmpeg",
		command: []string{"ffmpeg", "-re", "-f", "lavfi", "-i", "testsrc", "-f", "mpegts", "tcp://0.0.0.0:9000?listen"},
		connect: streamClient,
	},
	{
		name:      "python",
		configure: appFile("/srv/app/fork.py", forkingApp),
		command:   []string{"python3", "/srv/app/fork.py"},
		clients:   4, connect: lineClient,
	},
	{
		name: "sshd", short: true, unit: "ssh",
		configure: "mkdir -p /run/sshd",
		command:   []string{"/usr/sbin/sshd", "-D"},
		stays:     []string{"/root/.ssh", "/run/sshd.pid", "/run/motd.dynamic"},
		clients:   2, connect: sshClient, logsIn: true,
	},
}

// zooExtras are the packages that the hosts of TestZoo need if a program is not a short one.
var zooExtras = []string{"php", "java", "mariadb", "zoo"}

// staticPage makes a page of a million bytes.
const staticPage = `seq -f %07.0f 125000 > /var/www/html/page`

// appFile is a script that writes a program to a file.
func appFile(name, text string) string {
	return "install -D -m 0644 /dev/stdin " + name + " <<'END'\n" + text + "\nEND"
}

// The applications below answer each client with how often it has asked.

const nodeApp = `const asked = {}
require('http').createServer((question, answer) => {
	asked[question.url] = (asked[question.url] || 0) + 1
	answer.end(String(asked[question.url]))
}).listen(8080)`

const javaApp = `import com.sun.net.httpserver.HttpServer;
import java.net.InetSocketAddress;
import java.util.concurrent.ConcurrentHashMap;

public class Server {
	public static void main(String[] args) throws Exception {
		var asked = new ConcurrentHashMap<String, Integer>();
		var server = HttpServer.create(new InetSocketAddress(8080), 0);
		server.createContext("/", exchange -> {
			var answer = asked.merge(exchange.getRequestURI().toString(), 1, Integer::sum).toString().getBytes();
			exchange.sendResponseHeaders(200, answer.length);
			exchange.getResponseBody().write(answer);
			exchange.close();
		});
		server.start();
	}
}`

const phpApp = `<?php
session_id("client" . $_GET["client"]);
session_start();
echo $_SESSION["asked"] = ($_SESSION["asked"] ?? 0) + 1;`

// sqliteApp has a connection to its database for each client.
const sqliteApp = `import sqlite3
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

def shop():
    return sqlite3.connect("/srv/shop/shop.db", timeout=60)

with shop() as db:
    db.execute("pragma journal_mode=wal")
    db.execute("create table if not exists asked (client text, n integer, primary key (client, n))")
db.close()

class Answer(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1  # one packet an answer

    def setup(self):
        super().setup()
        self.db = shop()

    def finish(self):
        self.db.close()
        super().finish()

    def do_GET(self):
        with self.db as db:
            db.execute("insert into asked select ?1, count(*) + 1 from asked where client = ?1", (self.path,))
            answer = str(db.execute("select count(*) from asked where client = ?", (self.path,)).fetchone()[0]).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(answer)))
        self.end_headers()
        self.wfile.write(answer)

    def log_message(self, *args):
        pass

ThreadingHTTPServer(("", 8080), Answer).serve_forever()`

const forkingApp = `import multiprocessing, socketserver
total = multiprocessing.Value("i", 0)

class Answer(socketserver.StreamRequestHandler):
    def handle(self):
        for n, line in enumerate(self.rfile, 1):
            with total:
                total.value += 1
            self.wfile.write(b"%d\n" % n)

class Server(socketserver.ForkingTCPServer):
    allow_reuse_address = True

Server(("", 8080), Answer).serve_forever()`
