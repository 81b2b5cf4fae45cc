"""Echoes on port 7000 of every IPv4 and IPv6 address, from two processes with two epoll files each.

Each connection gets one option of a list, and each second one is watched through the inner epoll file. With an argument N,
each process also keeps N connections to itself in each address family, which it watches with every flag in turn.
"""
import itertools, os, select, socket as s, struct, sys

number, seconds = lambda n: struct.pack("i", n), struct.pack("qq", 7, 0)
ANY = [(s.SOL_SOCKET, name, number(1)) for name in (1, 2, 5, 6, 9, 10, 11, 15, 29, 35, 40, 44, 45, 60, 75)] + [
    (s.SOL_SOCKET, 7, number(50000)), (s.SOL_SOCKET, 8, number(60000)), (s.SOL_SOCKET, 12, number(3)), (s.SOL_SOCKET, 13, struct.pack("ii", 1, 5)),
    (s.SOL_SOCKET, 20, seconds), (s.SOL_SOCKET, 21, seconds), (s.SOL_SOCKET, 36, number(9)), (s.SOL_SOCKET, 37, number(16)),
    (s.SOL_SOCKET, 46, number(5)), (s.SOL_SOCKET, 47, number(1 << 30)), (s.SOL_IP, 10, number(0)), (s.SOL_IP, 21, number(2)),
    (s.SOL_TCP, 4, number(77)), (s.SOL_TCP, 5, number(11)), (s.SOL_TCP, 6, number(3)), (s.SOL_TCP, 7, number(2)), (s.SOL_TCP, 8, number(9)),
    (s.SOL_TCP, 13, b"reno"), (s.SOL_TCP, 18, number(600000)), (s.SOL_TCP, 25, number(1 << 16)),
] + [(s.SOL_TCP, name, number(1)) for name in (1, 16, 27, 36)] + [(s.SOL_IP, name, number(1)) for name in (6, 11, 12, 13, 15, 19, 20, 24)]
OF = {
    s.AF_INET: [(s.SOL_IP, 1, number(16)), (s.SOL_IP, 2, number(33)), (s.SOL_IP, 8, number(1))],
    s.AF_INET6: [(s.IPPROTO_IPV6, name, number(value)) for name, value in ((16, 33), (23, 0), (25, 1), (49, 1), (51, 1), (62, 1), (66, 1), (67, 32))],
}
QUIET = [(s.SOL_SOCKET, 18, number(9)), (s.SOL_TCP, 3, number(1))]  # these would delay an echo
FLAGS = [select.EPOLLIN | flag for flag in (0, select.EPOLLET, select.EPOLLONESHOT, select.EPOLLRDHUP, select.EPOLLPRI, select.EPOLLEXCLUSIVE)]

child = os.fork() == 0
door = s.create_server(("::", 7000), family=s.AF_INET6, dualstack_ipv6=True, reuse_port=True, backlog=4096)
outer, inner = select.epoll(), select.epoll()
outer.register(door, select.EPOLLIN)
outer.register(inner, select.EPOLLIN)

kept, port = [], itertools.count(20000 + 5000 * child)
for family, address in ((s.AF_INET, "127.0.0.1"), (s.AF_INET6, "::1"), (s.AF_INET6, "::ffff:127.0.0.1")) if sys.argv[1:] else ():
    with s.create_server((address, next(port)), family=family, dualstack_ipv6=family == s.AF_INET6) as own:
        for i, option in zip(range(int(sys.argv[1])), itertools.cycle(ANY + OF[family] + QUIET)):
            client = s.socket(family)
            client.bind((address, next(port)))
            client.connect(own.getsockname())
            server = own.accept()[0]
            server.setsockopt(*option)
            server.setblocking(i % 2 == 0)
            server.set_inheritable(i % 3 == 0)
            (outer, inner)[i % 2].register(server, FLAGS[i // 2 % len(FLAGS)])
            kept += [client, server]
            if i % 7 == 0:
                kept += [open(os.devnull), open(os.devnull)]
for gap in [f for f in kept if not isinstance(f, s.socket)][::2]:
    gap.close()
print("ready", flush=True)

peers, options = {}, itertools.cycle(o for o in ANY + OF[s.AF_INET6] if o[:2] not in ((s.SOL_SOCKET, 5), (s.SOL_SOCKET, 37)))
while True:
    for fd, _ in [e for e in outer.poll() if e[0] != inner.fileno()] + inner.poll(0):
        if fd == door.fileno():
            c = door.accept()[0]
            c.setblocking(False)
            c.setsockopt(*next(options))
            peers[c.fileno()] = [c, (outer, inner)[c.fileno() % 2], b""]
            peers[c.fileno()][1].register(c, select.EPOLLIN)
            continue
        c, epoll, unsent = peers[fd]
        try:
            data = unsent or c.recv(1 << 16)
            if not data:
                raise ConnectionResetError
            peers[fd][2] = data
            peers[fd][2] = data[c.send(data):]
        except BlockingIOError:
            pass
        except ConnectionError:
            peers.pop(fd)[0].close()
            continue
        epoll.modify(fd, select.EPOLLOUT if peers[fd][2] else select.EPOLLIN)
