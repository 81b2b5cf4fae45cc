"""Has many threads and forks, each with state of its own, which it checks whenever the file in the first argument grows.

It then prints "fine N", where N is that file's size, or what is wrong. Three of its tasks are not plain.
"""
import ctypes, fcntl, mmap, os, random, resource, select, signal, socket, struct, sys, threading, time

FORKS, THREADS, WAIT = 18, 20, float(os.environ.get("FAMILY_WAITS", 0.25))
libc, libm = ctypes.CDLL(None, use_errno=True), ctypes.CDLL("libm.so.6")
bell, home = sys.argv[1], os.path.dirname(sys.argv[1])
open(bell, "a").close()
answers, answer = os.pipe()
data = os.path.join(home, "data")
with open(data, "wb") as f:
    f.write(b"file" * 4096)
with open(data, "rb") as f:
    private = mmap.mmap(f.fileno(), 0, flags=mmap.MAP_PRIVATE, prot=mmap.PROT_READ | mmap.PROT_WRITE)
private[0:4] = private[4096:4100] = b"root"
shared = mmap.mmap(-1, 1 << 16)
door = socket.create_server(("127.0.0.1", 7100), backlog=99)


def kernel_state():
    """What only a thread itself can ask for."""
    stack, tid, death, head, size = (ctypes.c_uint64 * 3)(), ctypes.c_uint64(), ctypes.c_int(), ctypes.c_uint64(), ctypes.c_uint64()
    libc.sigaltstack(None, stack), libc.prctl(40, ctypes.byref(tid)), libc.prctl(2, ctypes.byref(death))
    libc.syscall(274, 0, ctypes.byref(head), ctypes.byref(size))
    return (list(stack), tid.value, death.value, head.value, libm.fegetround(), libc.prctl(27), threading.get_native_id(),
            signal.pthread_sigmask(signal.SIG_BLOCK, []), libc.sched_getcpu() >= 0)


def differ(n):
    """Gives the calling thread state of its own."""
    libc.prctl(15, b"task %d" % n)
    libm.fesetround(0x400 * (n % 4))
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGRTMIN + n % 20])
    os.setpriority(os.PRIO_PROCESS, 0, n % 5)
    if n % 3 == 0:
        libc.malloc.restype = ctypes.c_uint64
        libc.sigaltstack((ctypes.c_uint64 * 3)(libc.malloc(1 << 16), 0, 1 << 16), None)
        libc.prctl(1, signal.SIGWINCH)
    if n % 7 == 0:
        os.sched_setscheduler(0, os.SCHED_BATCH, os.sched_param(0))


def serve(n, more=lambda: True, wait=lambda: time.sleep(WAIT)):
    was, rung = kernel_state(), 0
    os.write(answer, b"+")
    while True:
        wait()
        if os.stat(bell).st_size != rung:
            rung = os.stat(bell).st_size
            fine = kernel_state() == was and more()
            fine or print("task", n, "is wrong:", was, kernel_state(), flush=True)
            os.write(answer, b"+" if fine else b"-")


def thread(n):
    differ(n)
    if n == 1:  # a pending signal
        signal.pthread_kill(threading.get_ident(), signal.SIGRTMIN + 1)
    if n == 2:  # other credentials
        libc.syscall(122, 77)
    serve(n, wait=[lambda: time.sleep(WAIT), lambda: select.poll().poll(WAIT * 1000), lambda: threading.Event().wait(WAIT)][n % 3])


def fork(n):
    if n % 2:
        os.setsid()
    os.umask(n)
    os.close(answers)
    os.dup2(door.fileno(), 50 + n, inheritable=n % 2 == 0)
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    with open("/proc/self/oom_score_adj", "w") as f:
        f.write(str(500 + n))
    signal.signal(signal.SIGUSR1 + 2 * (n % 2), [signal.SIG_IGN, lambda *_: None][n % 3 > 0])
    signal.setitimer(signal.ITIMER_REAL, 90000 + n, 80000)
    noise = random.Random(n).randbytes(300000)
    heap = bytearray(noise)
    private[8192:8196] = b"%4d" % n
    if n % 3 == 0:
        private[0:4] = b"fork"
    own = os.open(data, os.O_RDONLY | os.O_NONBLOCK * (n % 2))
    os.lseek(own, n, os.SEEK_SET)
    os.open(os.path.join(home, "log"), os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    if n % 4 == 0:
        import _decimal  # a library that the parent lacks
        assert str(_decimal.Decimal(1) / 8) == "0.125"
    libc.mmap.restype = ctypes.c_uint64
    libc.madvise(ctypes.c_uint64(libc.mmap(None, 1 << 21, n % 4, mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS, -1, 0)), 4096, 16)
    signals = libc.signalfd(-1, struct.pack("Q120x", 1 << (40 + n)), os.O_NONBLOCK)
    out = socket.create_connection(door.getsockname())
    events = select.epoll()
    events.register(out, select.EPOLLIN), events.register(signals, select.EPOLLIN)
    if n == 7:  # an entry that has fired
        events.modify(out, select.EPOLLOUT | select.EPOLLONESHOT), events.poll()
    if n == 1:  # a lock
        fcntl.lockf(own, fcntl.LOCK_SH, 1)
    if n == 2:  # a pipe of its own
        os.pipe()
    if n % 5 == 0:
        os.setgroups([n + 1]), os.setgid(n + 100), os.setuid(n + 100)
    if n % 6 == 0:
        threading.Thread(target=thread, args=(n + 3,)).start()
    differ(n)
    dumpable = libc.prctl(3)

    def more():
        shared[n * 8] += 1
        out.send(b"x")
        return (libc.prctl(3) == dumpable and heap == noise and private[0:4] == [b"fork", b"root"][n % 3 > 0] and private[4096:4100] == b"root"
                and private[8192:8196] == b"%4d" % n and private[12288:12292] == b"file" and os.lseek(own, 0, os.SEEK_CUR) == n and 80000 < signal.getitimer(signal.ITIMER_REAL)[0] <= 90000 + n)
    serve(n, more, lambda: events.poll(WAIT))


for n in range(FORKS):
    if os.fork() == 0:
        fork(n)
peers = [door.accept()[0] for _ in range(FORKS)]
private[4096:4100] = private[12288:12292] = b"late"
for n in range(THREADS):
    threading.Thread(target=thread, args=(n,)).start()
for turn in range(1 << 30):
    said = b""
    while len(said) < FORKS + THREADS + FORKS // 6:
        said += os.read(answers, 1)
    fine = b"-" not in said and all(shared[n * 8] == turn for n in range(FORKS)) and (turn == 0 or all(p.recv(9) == b"x" for p in peers))
    print("fine" if fine else "wrong", turn, flush=True)
