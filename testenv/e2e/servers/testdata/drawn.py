#!/usr/bin/python3
"""Makes, changes and reads the data of drawn_test.go.

  change STEP  as root: makes the data at step 0, and changes it at the others
  serve        answers "look" with what it finds; "write" first appends to its files
  once         prints what serve finds after a restart
  job          prints what the job finds
"""
import base64, hashlib, json, os, shutil, socket, struct, sys

with open("/opt/drawn/plan") as f:
    DATA = json.loads(base64.b64decode(f.read()))
LINKS = ("link", "relative-link", "linked-directory", "hard-link")
NET_BIND_SERVICE = struct.pack("<5I", 0x02000001, 1 << 10, 0, 0, 0)
# Everybody has the usual rights, and the user "other" may also write.
ACL = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *e) for e in [(1, 6, -1), (2, 6, 1701), (4, 4, -1), (16, 6, -1), (32, 4, -1)])


def used(d):
    """Returns the path that the program opens."""
    return d["path"] + "/file" if d["shape"] == "linked-directory" else d["path"]


def real(d):
    """Returns the path that has the content."""
    if d["shape"] == "linked-directory":
        return d["other"] + "/file"
    return d["other"] if d["shape"] in LINKS else d["path"]


def fill(d, path):
    with open(path, "wb") as f:
        f.write(os.urandom(5 << 20 if d["shape"] == "large" else 100))
        if d["shape"] == "sparse":
            f.seek(8 << 20)
            f.write(b"end")
    owner = "drawn" if d["reached"] == "written" else d["owner"]
    shutil.chown(path, owner, owner)
    os.chmod(path, 0o600 if owner == "drawn" else 0o644)
    if d["shape"] == "attribute":
        os.setxattr(path, "user.origin", os.urandom(8))
    if d["shape"] == "capability":
        os.setxattr(path, "security.capability", NET_BIND_SERVICE)
    if d["shape"] == "acl":
        os.setxattr(path, "system.posix_acl_access", ACL)


def make(d):
    os.makedirs(os.path.dirname(real(d)), exist_ok=True)
    os.makedirs(os.path.dirname(d["path"]), exist_ok=True)
    fill(d, real(d))
    if d["shape"] in ("link", "linked-directory"):
        os.symlink(d["other"], d["path"])
    if d["shape"] == "relative-link":
        os.symlink(os.path.relpath(d["other"], os.path.dirname(d["path"])), d["path"])
    if d["shape"] == "hard-link":
        os.link(d["other"], d["path"])


def change(d, how):
    path = real(d)
    if d["reached"] == "held" and how in ("remove", "replace"):  # whether a deleted file moves is another test's matter
        how = "rewrite"
    if how == "nothing":
        return
    if how == "rewrite" or not os.path.exists(path):
        fill(d, path)
    elif how == "same-size-and-time":
        before = os.stat(path)
        with open(path, "r+b") as f:
            f.write(os.urandom(50))
        os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))
    elif how == "replace":
        fill(d, path + ".new")
        os.rename(path + ".new", path)
    elif how == "remove":
        os.remove(path)
    elif how == "mode":
        os.chmod(path, os.stat(path).st_mode ^ 0o100)
    elif how == "attribute":
        os.setxattr(path, "user.note", os.urandom(8))


def describe(fd):
    stat = os.fstat(fd)
    content = hashlib.sha256(os.pread(fd, stat.st_size, 0)).hexdigest()[:12]
    attributes = {name: os.getxattr(fd, name).hex() for name in sorted(os.listxattr(fd))}
    return f"{content}, {stat.st_size} bytes, mode {stat.st_mode:o}, {stat.st_uid}:{stat.st_gid}, modified {stat.st_mtime_ns}, {attributes}"


def look_at(d):
    try:
        with open(used(d), "rb") as f:
            found = describe(f.fileno())
        if os.path.islink(d["path"]):
            found += ", leads to " + os.readlink(d["path"])
        if d["shape"] == "hard-link":
            found += f", is the other: {os.path.samefile(d['path'], d['other'])}"
        return found
    except OSError as e:
        return e.strerror


def label(d):
    return f"{d['path']} ({d['shape']}, {d['reached']}, {d['owner']}, {' '.join(d['changes'][1:])})"


def reached(*ways):
    return [d for d in DATA if d["reached"] in ways]


class Service:
    def __init__(self, has_restarted):
        self.held = {label(d): os.open(used(d), os.O_RDONLY) for d in reached("held")}
        self.ways = ("read", "written") + (("after-restart",) if has_restarted else ())

    def look(self):
        return {name: describe(fd) for name, fd in self.held.items()} | {label(d): look_at(d) for d in reached(*self.ways)}

    def write(self):
        for d in reached("written"):
            if os.path.exists(used(d)):
                with open(used(d), "ab") as f:
                    f.write(os.urandom(10))

    def serve(self):
        listener = socket.create_server(("", 7000))
        while True:
            conn, _ = listener.accept()
            with conn, conn.makefile("rw") as client:
                if client.readline() == "write\n":
                    self.write()
                print(json.dumps(self.look()), file=client)


match sys.argv[1:]:
    case ["change", "0"]:
        for d in DATA:
            make(d)
    case ["change", step]:
        for d in DATA:
            change(d, d["changes"][int(step)])
    case ["serve"]:
        Service(os.path.exists("/run/drawn-has-restarted")).serve()
    case ["once"]:
        print(json.dumps(Service(True).look()))
    case ["job"]:
        print(json.dumps({label(d): look_at(d) for d in reached("by-job")}))
