# Starts a server that accepts nothing until /run/store/open exists, and a client with a seccomp filter that has
# connected to it twice. On one connection it waits for a greeting, as PHP does with MariaDB. On the other it has sent a
# request, as Apache does with php-fpm. It has given up a third. It connects again whenever that fails.
cat >/usr/local/bin/store <<'END'
#!/usr/bin/python3
import os, socket, time
listener = socket.socket(socket.AF_UNIX)
listener.bind('/run/store/socket')
listener.listen()
while not os.path.exists('/run/store/open'):
    time.sleep(.05)
while True:
    try:
        listener.accept()[0].sendall(b'hello')
    except OSError:
        pass
END
cat >/usr/local/bin/front <<'END'
#!/usr/bin/python3
import contextlib, socket, time
while True:
    with socket.socket(socket.AF_UNIX) as store, socket.socket(socket.AF_UNIX) as asking, socket.socket(socket.AF_UNIX) as leaving:
        try:
            for connection in store, leaving, asking:
                connection.connect('/run/store/socket')
            with contextlib.suppress(OSError):
                asking.send(b'GET')
            leaving.close()
            print('connected', flush=True)
            print('greeted with', store.recv(9), flush=True)
            time.sleep(3600)
        except OSError as e:
            print(e, flush=True)
            time.sleep(.05)
END
chmod +x /usr/local/bin/store /usr/local/bin/front
printf '[Service]\nExecStart=/usr/local/bin/store\nRuntimeDirectory=store\n' >/etc/systemd/system/store.service
printf '[Service]\nExecStart=/usr/local/bin/front\nRestrictRealtime=yes\n' >/etc/systemd/system/front.service
systemctl start store front
