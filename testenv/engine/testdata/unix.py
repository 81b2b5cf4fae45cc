"""Draws the histories of many unix sockets, which two processes share, and says what each socket has at SIGUSR1.

The arguments are a directory and a seed.
"""
import os, random, signal, socket, sys

chance, kept = random.Random(sys.argv[2]), []
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])


def history(path, kind, steps):
    door = socket.socket(socket.AF_UNIX, kind)
    door.bind(path), door.listen(1)
    client = socket.socket(socket.AF_UNIX, kind)
    client.connect(path)
    server = door.accept()[0]
    null = open("/dev/null")  # which is only on its way afterwards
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
history(sys.argv[1] + "/first", socket.SOCK_STREAM, ["ask", "unlink", "leave"])
for n in range(120):
    history(f"{sys.argv[1]}/{n}", chance.choice([socket.SOCK_STREAM, socket.SOCK_SEQPACKET]), chance.sample(STEPS, chance.randrange(6)))
kept = [one for one in kept if one[0].fileno() >= 0]
for s, _, _ in kept:
    s.setblocking(chance.random() < 0.5)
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
