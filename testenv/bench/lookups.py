"""lookups.py PROCESSES BYTES: looks up records at random as fast as it can, and prints its PID, the time and its
CPU time after every 2,000."""
import os, random, sys, time, zlib

processes, size = int(sys.argv[1]), int(sys.argv[2])
for _ in range(processes - 1):
    if os.fork() == 0:
        break
records = [os.urandom(128).hex().encode() * 4 for _ in range(size // processes // 1088)]
table = b"".join(records)
count = len(records)
del records
view, work = memoryview(table), bytes(16384)
while True:
    for _ in range(2000):
        at = random.randrange(count) * 1024
        zlib.crc32(work, zlib.crc32(view[at:at + 1024]))
    os.write(1, b"%d %d %d\n" % (os.getpid(), time.time_ns(), time.process_time_ns()))
