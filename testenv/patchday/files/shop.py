# The application between nginx and the databases. Each request counts its path in redis and in PostgreSQL, over
# connections that it never makes again, and gets both counts.
import os, socket, subprocess

redis = socket.create_connection(("127.0.0.1", 6379)).makefile("rwb")
psql = subprocess.Popen(
    ["/usr/lib/postgresql/%s/bin/psql" % max(os.listdir("/usr/lib/postgresql")),
     "-XAtq", "-v", "ON_ERROR_STOP=1", "-h", "127.0.0.1", "-U", "shop"],
    stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=dict(os.environ, PGPASSWORD="shop"))
listener = socket.create_server(("127.0.0.1", 8000))
while True:
    client, _ = listener.accept()
    if request := client.recv(4096):
        key = request.split()[1].hex().encode()
        redis.write(b"INCR %s\r\n" % key)
        redis.flush()
        psql.stdin.write(b"insert into visits values ('%s', 1) on conflict (key) do update set n = visits.n + 1 returning n;\n" % key)
        psql.stdin.flush()
        client.sendall(b"HTTP/1.0 200 OK\r\n\r\n%s %s" % (redis.readline()[1:].strip(), psql.stdout.readline().strip()))
    client.close()
