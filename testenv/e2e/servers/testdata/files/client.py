import socket, subprocess, sys

verb, last = sys.argv[1], int(sys.argv[2])


def run(*argv, stdin=""):
    done = subprocess.run(argv, input=stdin, capture_output=True, text=True, timeout=20)
    assert done.returncode == 0, f"{argv}: {done.stdout}{done.stderr}"
    return done.stdout.strip()


def smb(n, share, command, stdin=""):
    password = f"secret{last}" if n == 1 else "secret"
    return run("smbclient", f"//10.77.0.50/{share}", "-U", f"person{n}%{password}", "-E", "-c", command, stdin=stdin)


def redis(port, *command):
    return run("redis-cli", "-e", "-h", PORTS[port], "-p", str(port), "-a", "secret", *command)


def expect(got, want):
    assert got == want, f"got {got!r} instead of {want!r}"


PORTS = {6380: "10.77.0.51", 6381: "10.77.0.52"}
if verb == "ready":
    socket.create_connection(("10.77.0.50", 445), 2).close()
    for port in PORTS:
        redis(port, "ping")
elif verb == "change":
    smb(last, "share", f"put - report{last}; setmode report{last} +h", f"report {last}")
    for port in PORTS:
        redis(port, "set", f"ticket{last}", f"text {last}")
else:
    for n in range(1, last + 1):
        expect(smb(n, "share", f"get report{n} -"), f"report {n}")
        expect(smb(n, f"person{n}", "get private -"), f"private {n}")
        for port in PORTS:
            expect(redis(port, "get", f"ticket{n}"), f"text {n}")
