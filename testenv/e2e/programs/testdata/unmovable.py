"""unmovable.py KIND: its second thread takes on state that no restore can set. It then prints "ready"."""
import ctypes, os, struct, sys, threading, time

libc = ctypes.CDLL(None, use_errno=True)
libc.mmap.restype = libc.syscall.restype = ctypes.c_long
kept = []


def do(function, *args):
    result = getattr(libc, function)(*(a if isinstance(a, bytes) else ctypes.c_long(a) for a in args + (0,) * (6 - len(args))))
    if result < 0:
        raise OSError(ctypes.get_errno(), function)
    return result


def landlock():
    ruleset = do("syscall", 444, struct.pack("Q", 1 << 8), 8)  # it forbids making files
    do("prctl", 38, 1)
    do("syscall", 446, ruleset)
    os.close(ruleset)


def key(keyring):
    do("syscall", 250, 1)  # a new session keyring
    do("syscall", 248, b"user", b"password", b"secret", 6, keyring)


def dispatch():
    kept.append(ctypes.c_char(0))  # it lets all calls pass for now
    do("prctl", 59, 1, 0, 0, ctypes.addressof(kept[0]))


def denied():
    at = do("mmap", 0, 4096, 3, 0x22, -1)
    ctypes.memset(at, 1, 1)
    do("pkey_mprotect", at, 4096, 3, do("pkey_alloc"))  # only this thread gets access


kinds = {
    "landlock": landlock,
    "session-key": lambda: key(-3),
    "process-key": lambda: key(-2),
    "thread-key": lambda: key(-1),
    "dispatch": dispatch,
    "cpuid": lambda: do("syscall", 158, 0x1012, 0),
    "ldt": lambda: do("syscall", 154, 1, struct.pack("IIII", 0, 0x1000, 0xfff, 0x41), 16),
    "network": lambda: do("unshare", 0x40000000),
    "pids": lambda: do("unshare", 0x20000000),
    "descriptors": lambda: do("unshare", 0x400),
    "sealed": lambda: do("syscall", 462, do("mmap", 0, 4096, 0, 0x22, -1), 4096),
    "denied": denied,
    "stat": lambda: os.open("/proc/thread-self/stat", os.O_RDONLY),
    "opener": lambda: (os.open("/proc/self/pagemap", os.O_RDONLY), os.setuid(33)),
}


def second():
    kinds[sys.argv[1]]()
    os.write(1, b"ready\n")
    threading.Event().wait()


threading.Thread(target=second).start()
time.sleep(1e6)
