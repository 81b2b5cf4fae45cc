"""stateful.py BELL [locked]: threads and forks with state that CRIU leaves out.

Whenever the file BELL grows, each task asks the kernel for its state, and prints "SIZE NAME: STATE".
"""
import ctypes, fcntl, os, re, socket, struct, sys, threading, time

bell, locked = sys.argv[1], "locked" in sys.argv
libc = ctypes.CDLL(None, use_errno=True)
libc.mmap.restype = ctypes.c_long
PAGE, NONE, READ, RW = 4096, 0, 1, 3
NO_ACCESS, NO_WRITE = 1, 2
MSEAL = 462
MCE_KILL, MCE_KILL_GET, GET_SPECULATION, SET_SPECULATION, SET_MDWE, GET_MDWE, SET_MERGE, GET_MERGE = 33, 34, 52, 53, 65, 66, 67, 68
F_SETOWN_EX, F_GETOWN_EX, F_GETOWNER_UIDS = 15, 16, 17
with open("/proc/cpuinfo") as f:
    has_keys = "ospke" in f.read().split()


def ask(function, *args):
    if function.startswith("pkey_") and not has_keys:  # on such a processor all memory has key 0, and every thread may use it
        return ask("mprotect", *args[:3]) if function == "pkey_mprotect" else 0
    return getattr(libc, function)(*(ctypes.c_long(a) for a in args + (0,) * (6 - len(args))))


def do(function, *args):
    result = ask(function, *args)
    if result < 0:
        raise OSError(ctypes.get_errno(), f"{function}{args}")
    return result


regions = {}


def region(name, protection=RW, key=0, flags=0x22):
    at = regions[name] = do("mmap", 0, 3 * PAGE, RW, flags, -1, 0) + PAGE  # its neighbours keep the usual state
    if protection != NONE:
        ctypes.memmove(at, name.encode(), len(name))
    do("pkey_mprotect", at, PAGE, protection, key) if key else do("mprotect", at, PAGE, protection)
    return at


def mapping(at):
    with open("/proc/self/smaps") as f:
        for m in re.finditer(r"^(\w+)-(\w+) (\S+) (.*?)^VmFlags: (.*?)$", f.read(), re.M | re.S):
            if int(m[1], 16) <= at < int(m[2], 16):
                return m[3], re.findall(r"ProtectionKey: +(\d+)", m[4]), sorted({"sl", "mg", "lo", "lf"} & set(m[5].split()))


def of_process():
    fresh = do("mmap", 0, PAGE, RW, 0x22, -1, 0)
    future = mapping(fresh)
    keys = [key for key in range(1, 16) if ask("pkey_mprotect", fresh, PAGE, RW, key) == 0]
    do("munmap", fresh, PAGE)
    with open("/proc/self/coredump_filter") as f:
        return dict(keys=keys, future=future, mdwe=do("prctl", GET_MDWE), merge=do("prctl", GET_MERGE), dumps=f.read().strip(),
                    content=ctypes.string_at(regions["keyed"]), **{name: mapping(at) for name, at in regions.items()})


def of_thread():
    with open("/proc/thread-self/status") as f:
        umask = re.search(r"Umask:\s+(\d+)", f.read())[1]
    return dict(rights="".join(str(do("pkey_get", key)) for key in range(16)), personality=do("personality", 0xffffffff),
                speculation=[do("prctl", GET_SPECULATION, kind) for kind in (0, 1)], mce=do("prctl", MCE_KILL_GET), cwd=os.getcwd(), umask=umask)


def answer(name, change, *parts):
    more = change()
    ready.release()
    rung = 0
    while True:
        if (size := os.stat(bell).st_size) > rung:
            rung = size
            os.write(1, f"{size} {name}: {[part() for part in parts]} {more() if callable(more) else ''}\n".encode())
        time.sleep(0.1)


def own_directory():
    do("unshare", 0x200)
    os.chdir("/usr/share")
    os.umask(0o27)


def own_files():
    files = [*socket.socketpair(), socket.socket(), os.fdopen(os.pipe()[0])]
    for f in files:
        fcntl.fcntl(f, F_SETOWN_EX, struct.pack("ii", 0, threading.get_native_id()))
    return lambda: [struct.unpack("ii", fcntl.fcntl(f, F_GETOWN_EX, bytes(8))) == (0, threading.get_native_id()) for f in files]


def more_keys():
    do("pkey_alloc", 0, NO_ACCESS)
    do("pkey_alloc", 0, NO_WRITE)


def set_dump_filter(to):
    with open("/proc/self/coredump_filter", "w") as f:
        f.write(to)


keyed, freed, reserving = (do("pkey_alloc", 0, 0) for _ in range(3))
region("keyed", RW, keyed)
region("freed", READ, freed)
region("reserved", NONE, reserving)
region("shared", RW, keyed, flags=0x21)
do("pkey_free", freed)
do("pkey_set", keyed, NO_WRITE)
do("prctl", SET_SPECULATION, 0, 4)
do("personality", 0x40000)
set_dump_filter("0x7")
ready = threading.Semaphore(0)

# Sealed and keyed private memory would keep a fork from being plain.
private = [regions[name] for name in ("keyed", "freed", "reserved")]
changes = [more_keys, lambda: do("prctl", SET_MDWE, 1), lambda: do("prctl", SET_MDWE, 3), lambda: set_dump_filter("0x33"),
           lambda: do("prctl", MCE_KILL, 1, 1), lambda: do("syscall", MSEAL, region("own seal", READ), PAGE)]
for i in range(8):
    if os.fork() == 0:
        for at in private if i > 0 else []:
            do("pkey_mprotect", at, PAGE, RW, 0)
        answer(f"fork {i}", changes[i - 1] if 0 < i <= len(changes) else int, of_process, of_thread)

do("syscall", MSEAL, region("sealed", READ), PAGE)
do("prctl", SET_MERGE, 1)
do("madvise", region("unmerged"), PAGE, 13)
changes = [own_directory, own_files, lambda: do("pkey_set", keyed, NO_ACCESS), lambda: do("pkey_set", keyed, 0),
           lambda: [do("pkey_set", key, 0) for key in range(16)], lambda: do("prctl", MCE_KILL, 1, 0), lambda: do("personality", 0),
           lambda: do("prctl", SET_SPECULATION, 0, 8), lambda: do("prctl", SET_SPECULATION, 0, 2), lambda: do("prctl", SET_SPECULATION, 1, 8)]
for i in range(24):
    threading.Thread(target=answer, args=(f"thread {i}", changes[i] if i < len(changes) else int, of_thread)).start()
    ready.acquire()
answer("first", lambda: locked and do("mlockall", 2 | 4), of_process, of_thread)
