"""hold.py HOST PORT N REQUEST: opens N connections and asks once over each. It says "ready", and asks again for each line of input."""
import resource, socket, sys, time

host, port, n, request = sys.argv[1], int(sys.argv[2]), int(sys.argv[3]), sys.argv[4].encode()
most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))


def asked(s):
    s.sendall(request)
    assert s.recv(512), "a connection has ended"
    return s


def connect():
    for _ in range(300):
        try:
            return socket.create_connection((host, port), timeout=60)
        except ConnectionRefusedError:
            time.sleep(0.1)


kept = [asked(connect()) for _ in range(n)]
print("ready", flush=True)
for _ in sys.stdin:
    kept = [asked(s) for s in kept]
    print("ready", flush=True)
