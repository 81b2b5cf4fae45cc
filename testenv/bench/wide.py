"""wide.py THREADS SOCKETS: rests with that many further threads, and that many TCP sockets that are connected in pairs."""
import resource, signal, socket, sys, threading

threads, sockets = int(sys.argv[1]), int(sys.argv[2])
most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
threading.stack_size(1 << 17)
for _ in range(threads):
    threading.Thread(target=signal.pause, daemon=True).start()
door, kept = socket.create_server(("127.0.0.1", 7000)), []
for _ in range(sockets // 2):
    kept += [socket.create_connection(door.getsockname()), door.accept()[0]]
print("ready", flush=True)
signal.pause()
