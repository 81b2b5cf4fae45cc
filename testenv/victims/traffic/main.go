// Command traffic is a server for every kind of client that a move can disturb. It echoes datagrams. On a TCP connection,
// the first line says what to do:
//
//	echo            send back what comes
//	download RATE   send the bytes 0 to 250 over and over, RATE blocks of 16 KiB a second; 0 is as fast as possible
//	who             send the client's address
//	call ADDRESS    connect to ADDRESS, and echo there
//	relay ADDRESS   have the server at ADDRESS echo
//
//go:debug multipathtcp=0
package main

import (
	"bufio"
	"flag"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"time"

	"drover/testenv/victims/vital"
)

func main() {
	at := flag.String("listen", ":7000", "address to listen at, for TCP and UDP")
	flag.Parse()
	vital.Exit(serve(*at), 0)
}

func serve(at string) error {
	datagrams, err := net.ListenPacket("udp", at)
	if err != nil {
		return err
	}
	go func() {
		for b := make([]byte, 2048); ; {
			if n, from, err := datagrams.ReadFrom(b); err == nil {
				_, _ = datagrams.WriteTo(b[:n], from) // the client counts what is lost
			}
		}
	}()
	l, err := net.Listen("tcp", at)
	for err == nil {
		var c net.Conn
		if c, err = l.Accept(); err == nil {
			go answer(c)
		}
	}
	return err
}

func answer(c net.Conn) {
	defer c.Close()
	in := bufio.NewReader(c)
	line, _ := in.ReadString('\n')
	switch verb, argument, _ := strings.Cut(strings.TrimSpace(line), " "); verb {
	case "echo":
		echo(c, in)
	case "who":
		fmt.Fprintln(c, c.RemoteAddr())
	case "download":
		rate, _ := strconv.Atoi(argument)
		download(c, rate)
	case "relay":
		if out, err := net.Dial("tcp", argument); err == nil {
			defer out.Close()
			fmt.Fprintln(out, "echo")
			go func() {
				defer c.Close()
				echo(c, out)
			}()
			echo(out, in)
		}
	case "call":
		out, err := net.Dial("tcp", argument)
		if fmt.Fprintln(c, err); err == nil {
			go func() {
				defer out.Close()
				echo(out, out)
			}()
		}
	}
}

// echo copies in user space: io.Copy would splice through a pipe.
func echo(to io.Writer, from io.Reader) {
	_, _ = io.Copy(struct{ io.Writer }{to}, struct{ io.Reader }{from})
}

func download(c net.Conn, rate int) {
	const period = 251
	block := make([]byte, 65*period)
	if rate == 0 {
		block = make([]byte, 1024*period)
	}
	for i := range block {
		block[i] = byte(i % period)
	}
	for {
		if _, err := c.Write(block); err != nil {
			return
		}
		if rate > 0 {
			time.Sleep(time.Second / time.Duration(rate))
		}
	}
}
