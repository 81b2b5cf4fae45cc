"""Forks, and has each process change a few mappings as the seed in its argument says. Each checks them at SIGUSR1."""
import ctypes, mmap, os, random, signal, sys, zlib

PAGE, libc = mmap.PAGESIZE, ctypes.CDLL(None)
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
untouched = os.urandom(int(sys.argv[2]))
areas = [mmap.mmap(-1, 96 * PAGE, flags=mmap.MAP_PRIVATE) for _ in range(12)]
for area in areas:
    area.write(os.urandom(24 * PAGE)), area.resize(32 * PAGE)  # so that it can grow in its place
number = next((n for n in range(1, 20) if os.fork() == 0), 0)
chance = random.Random(f"{sys.argv[1]} {number}")
for area in areas:
    if chance.random() < 0.4:
        area.resize(chance.randrange(8, 96) * PAGE)
    for _ in range(chance.randrange(4)):
        at = chance.randrange(len(area) // PAGE) * PAGE
        if chance.random() < 0.5:
            area[at:at + 8] = chance.randbytes(8)
        else:
            area.madvise(mmap.MADV_DONTNEED, at, PAGE)
whole = areas[4:]
for area in areas[:4]:
    at = chance.randrange(len(area) // PAGE) * PAGE
    if chance.random() < 0.5:
        libc.mprotect(ctypes.byref(ctypes.c_char.from_buffer(area, at)), PAGE, mmap.PROT_READ)
    else:
        area.madvise(chance.choice([mmap.MADV_DONTDUMP, mmap.MADV_DONTFORK]), at, PAGE)


def state():
    return [zlib.crc32(area) for area in areas + [untouched]], libc.prctl(42, 0, 0, 0, 0)  # PR_GET_THP_DISABLE


was = state()
os.write(1, b"ready\n")
signal.sigwait([signal.SIGUSR1])
fine = state() == was
for area in whole:
    area.resize(200 * PAGE)  # which fails if it has become two mappings
os.write(1, b"fine\n" if fine else b"wrong\n")
signal.pause()
