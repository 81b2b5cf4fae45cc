#!/usr/bin/python3
"""Listens with multipath TCP on port 7000, and answers each line with the value of that expression."""
import ctypes, os, selectors, socket, struct, time
from socket import *

kept, ready = {}, selectors.EpollSelector()

def keep(name, value):
    kept[name] = value
    return "kept"

def steer(s, place):
    """Sends all that arrives for a socket's SO_REUSEPORT group to the member at a place."""
    program = ctypes.create_string_buffer(struct.pack("HBBI", 6, 0, 0, place))  # BPF_RET
    s.setsockopt(SOL_SOCKET, 51, struct.pack("HP", 1, ctypes.addressof(program)))

def group(kind, port):
    """Returns sockets that have joined their group in another order than that of their descriptors."""
    members = [socket(AF_INET, kind) for _ in range(4)]
    for s in members[2], members[0], members[3], members[1]:
        s.setsockopt(SOL_SOCKET, SO_REUSEPORT, 1)
        s.bind(("", port))
        if kind == SOCK_STREAM:
            s.listen()
    steer(members[0], 2)
    return members

def chosen(members):
    """Returns the members that get what eight clients send to their port."""
    found = set()
    for _ in range(8):
        with socket(AF_INET, members[0].type) as client, selectors.PollSelector() as waiting:
            for i, s in enumerate(members):
                waiting.register(s, selectors.EVENT_READ, i)
            client.connect(("127.0.0.1", members[0].getsockname()[1]))
            client.send(b"x")
            key, _ = waiting.select()[0]
            key.fileobj.accept()[0].close() if client.type == SOCK_STREAM else key.fileobj.recv(1)
            found.add(key.data)
    return sorted(found)

def joins(port):
    with socket() as s:
        s.setsockopt(SOL_SOCKET, SO_REUSEPORT, 1)
        s.bind(("", port))
        s.listen()
    return True

def with_option(family, kind, level, name, value):
    s = socket(family, kind)
    s.setsockopt(level, name, value)
    return s

def md5():
    s = with_option(AF_INET, SOCK_STREAM, IPPROTO_TCP, 14, struct.pack("H126xBBHi80s", AF_INET, 0, 0, 1, 0, b"k"))
    s.listen()
    return s

def notify(text):
    if "notify" not in kept:
        keep("notify", socket(AF_UNIX, SOCK_DGRAM))
        kept["notify"].connect(os.environ["NOTIFY_SOCKET"])
    return kept["notify"].send(text.encode())

def unix_listener(name):
    s = socket(AF_UNIX)
    s.bind("\0" + name)
    s.listen()
    return s

def user_behind(listener):
    with socket(AF_UNIX) as client:
        client.connect(listener.getsockname())
        listener.accept()[0].close()
        return struct.unpack("3i", client.getsockopt(SOL_SOCKET, SO_PEERCRED, 12))[1:]

def pair_of(user):
    own = os.geteuid()
    os.seteuid(user)
    ends = socketpair()
    os.seteuid(own)
    return ends

def peers(ends):
    ends[0].send(b"x")
    return ends[1].recv(1), [struct.unpack("3i", s.getsockopt(SOL_SOCKET, SO_PEERCRED, 12))[1] for s in ends]

def bound(kind, address, port):
    s = with_option(AF_INET, kind, SOL_SOCKET, SO_REUSEADDR, 1)
    s.bind((address, port))
    if kind == SOCK_STREAM:
        s.listen()
    return s

def like_ntpd(*addresses):
    """Returns sockets that have shared their port only while they were bound."""
    sockets = [bound(SOCK_DGRAM, address, 7123) for address in addresses]
    for s in sockets:
        s.setsockopt(SOL_SOCKET, SO_REUSEADDR, 0)
    return sockets

def addresses(sockets):
    return " ".join(s.getsockname()[0] + "+" * s.getsockopt(SOL_SOCKET, SO_REUSEADDR) for s in sockets)

def ipsec():
    """Returns a socket whose policy blocks what it sends."""
    policy = struct.pack("40xH14x64x32xIIBBBB4x", AF_INET, 0, 0, 1, 1, 0, 0)
    return with_option(AF_INET, SOCK_DGRAM, IPPROTO_IP, 17, policy)

def connections():
    return [key.fileobj for key in ready.get_map().values() if key.fileobj is not listener]

def owners():
    return {(st.st_uid, st.st_gid) for st in (os.fstat(s.fileno()) for s in connections() + [listener])}

def ip_options():
    return {(s.getsockopt(IPPROTO_IP, IP_TOS), s.getsockopt(IPPROTO_IP, IP_TTL), s.getsockopt(SOL_SOCKET, SO_PRIORITY)) for s in connections()}

listener = socket(AF_INET6, SOCK_STREAM, IPPROTO_MPTCP)
listener.setsockopt(SOL_SOCKET, SO_REUSEADDR, 1)
listener.setsockopt(SOL_SOCKET, SO_REUSEPORT, 1)
listener.bind(("::", 7000))
listener.listen(321)
ready.register(listener, selectors.EVENT_READ)
notify("READY=1")
while True:
    for key, _ in ready.select():
        s = key.fileobj
        if s is listener:
            s = listener.accept()[0]
            if s.getsockopt(SOL_SOCKET, SO_PROTOCOL) == IPPROTO_TCP:
                s.setsockopt(IPPROTO_IP, IP_TOS, 16)
                s.setsockopt(IPPROTO_IP, IP_TTL, 9)
                s.setsockopt(SOL_SOCKET, SO_PRIORITY, 3)
            ready.register(s, selectors.EVENT_READ)
            continue
        try:
            line = s.recv(4096)
        except OSError as e:
            line = keep("error", type(e).__name__) and b""
        if not line:
            ready.unregister(s)
            s.close()
            continue
        try:
            answer = eval(line)
        except Exception as e:
            answer = repr(e)
        s.sendall(f"{answer}\n".encode())
