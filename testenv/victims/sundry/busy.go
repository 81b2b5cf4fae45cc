package main

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"time"

	"golang.org/x/sys/unix"
)

const busySocket = "/dev/shm/busy"

// busyListener answers one connection at a time, more slowly than the clients in another process ask. Its queue always
// has a connection with a request. Another listener never accepts a client that is older than itself.
func busyListener(*rand.Rand) {
	early := got(unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0))
	deaf, at := got(unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)), &unix.SockaddrUnix{Name: "@deaf"}
	must(errors.Join(unix.Bind(deaf, at), unix.Listen(deaf, 1), unix.Connect(early, at)))
	listener := got(net.Listen("unix", busySocket))
	clients := exec.Command(os.Args[0], "-only", "client of the busy listener")
	clients.Stdout, clients.Stderr = os.Stdout, os.Stderr
	must(clients.Start())
	go func() {
		for {
			c := got(listener.Accept())
			time.Sleep(10 * time.Millisecond)
			got(io.CopyN(c, c, 1))
			must(c.Close())
		}
	}()
}

func busyClient(*rand.Rand) {
	for client := range byte(4) {
		go func() {
			for n := 1; ; n++ {
				c := got(net.Dial("unix", busySocket))
				got(c.Write([]byte{client}))
				if answer := got(io.ReadAll(c)); string(answer) != string([]byte{client}) {
					must(fmt.Errorf("client %d has got %v", client, answer))
				}
				if must(c.Close()); n%20 == 0 {
					fmt.Println("answered")
				}
			}
		}()
	}
}
