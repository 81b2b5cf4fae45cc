"""Draws the histories of many unix sockets, which two processes share, and says what each socket has at SIGUSR1.

The arguments are a directory and a seed. With a third, clients and servers are other users than the processes.
"""
import fcntl, os, random, signal, socket, struct, sys

chance, kept, files, has_users = random.Random(sys.argv[2]), [], [], len(sys.argv) > 3
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])


def become(user):
    if has_users:
        os.seteuid(0), os.setgroups([user + 100, 7]), os.setegid(user + 1), os.seteuid(user)


def history(path, kind, steps):
    door = socket.socket(socket.AF_UNIX, kind)
    door.bind(path), os.chmod(path, 0o777), become(chance.choice([0, 20, 30])), door.listen(1), become(0)
    client = socket.socket(socket.AF_UNIX, kind)
    become(30), client.connect(path), become(0)
    server = door.accept()[0]
    null = open("/dev/null")  # which is only on its way afterwards
    if has_users:  # otherwise a dump waits until it is read
        files.append(null)
        steps = [step for step in steps if step != "pass" or "leave" not in steps]
    for step in steps:
        try:
            {
                "ask": lambda: client.send(b"question"), "answer": lambda: server.send(b"answer"),
                "pass": lambda: socket.send_fds(client, [b"file"], [null.fileno()]),
                "finish": lambda: client.shutdown(socket.SHUT_WR), "unlink": lambda: os.unlink(path),
                "leave": client.close, "hang up": server.close, "lock": door.close,
            }[step]()
        except OSError:
            pass
    kept.extend((s, chance.randrange(3), f"{kind.name} {steps} {name}") for name, s in dict(door=door, client=client, server=server).items())


def content(s):
    got = [os.get_blocking(s.fileno())]
    if has_users and not s.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN):
        _, uid, gid = struct.unpack("3i", s.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))
        got += [uid and (uid, gid, s.getsockopt(socket.SOL_SOCKET, 59, 99))]  # SO_PEERGROUPS
        got += [s.getsockopt(socket.SOL_SOCKET, name, 99) for name in (socket.SO_SNDBUF, socket.SO_RCVTIMEO, 72)]  # SO_BUF_LOCK
        got += [fcntl.fcntl(s, fcntl.F_GETFL), fcntl.fcntl(s, fcntl.F_GETOWN) == first]
    while not s.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN):
        try:
            data, files, _, _ = s.recvmsg(99, 99, socket.MSG_DONTWAIT)
        except BlockingIOError:
            break
        got.append((data, len(files)))
        if not data:
            break
    return got


STEPS = ["ask", "answer", "pass", "finish", "unlink", "leave", "hang up", "lock"]
os.chmod(sys.argv[1], 0o755), os.chmod(os.path.dirname(sys.argv[1]), 0o755)
history(sys.argv[1] + "/first", socket.SOCK_STREAM, ["ask", "unlink", "leave"])
for n in range(120):
    history(f"{sys.argv[1]}/{n}", chance.choice([socket.SOCK_STREAM, socket.SOCK_SEQPACKET]), chance.sample(STEPS, chance.randrange(6)))
kept = [one for one in kept if one[0].fileno() >= 0]
first = os.getpid()
signal.signal(signal.SIGIO, signal.SIG_IGN)
for s, _, _ in kept:
    s.setblocking(chance.random() < 0.5)
    if has_users and chance.random() < 0.3:
        s.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 5000), s.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, struct.pack("2l", 7, 0))
        fcntl.fcntl(s, fcntl.F_SETOWN, first), fcntl.fcntl(s, fcntl.F_SETFL, fcntl.fcntl(s, fcntl.F_GETFL) | os.O_ASYNC)
    s.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)  # a dump would reset it too, as docs/moves.md says
child = os.fork()
for s, owner, _ in kept:  # 0 is the child, 1 the parent, and 2 both
    if owner == (not child):
        s.close()
os.write(1, b"ready\n")
signal.sigwait([signal.SIGUSR1])
for s, owner, name in kept:
    if bool(owner) == bool(child):
        print(name, content(s), flush=True)
os.kill(child, signal.SIGUSR1) if child else print("done", flush=True)
signal.pause()
