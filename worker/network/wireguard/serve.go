package wireguard

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/conn"
	"golang.zx2c4.com/wireguard/device"
)

// Command is the argument after `drover keeper` that runs Main.
const Command = "tunnel"

// linkFD is the descriptor on which Main gets the tap device.
const linkFD = 3

// Main serves the link until it is removed, and returns an exit code. Its argument is the link's MTU.
func Main(args []string) int {
	if err := serve(args); err != nil {
		fmt.Fprintln(os.Stderr, "drover keeper tunnel:", err)
		return 1
	}
	return 0
}

func serve(args []string) error {
	if len(args) != 1 {
		return errors.New("only a worker starts this command")
	}
	mtu, err := strconv.Atoi(args[0])
	if err != nil {
		return err
	}
	link, err := openTap(linkFD, mtu)
	if err != nil {
		return err
	}
	dev := device.NewDevice(link, fragmentingBind{conn.NewDefaultBind()}, device.NewLogger(device.LogLevelSilent, ""))
	if err := dev.Up(); err != nil {
		return err
	}
	unix.Umask(0o077) // the socket tells the private key
	control, err := net.Listen("unix", controlSocket)
	if err != nil {
		return err
	}
	ended := make(chan error, 1)
	go func() {
		for {
			c, err := control.Accept()
			if err != nil {
				ended <- err
				return
			}
			go dev.IpcHandle(c)
		}
	}()
	select {
	case <-dev.Wait():
		return nil
	case err := <-ended:
		return err
	}
}

// fragmentingBind sends packets that are too large for their path. The library joins a batch into one write, which the
// kernel then refuses instead of fragmenting it.
type fragmentingBind struct{ conn.Bind }

func (b fragmentingBind) Send(packets [][]byte, to conn.Endpoint) error {
	err := b.Bind.Send(packets, to)
	if len(packets) == 1 || !errors.Is(err, unix.EMSGSIZE) && !errors.Is(err, unix.EINVAL) {
		return err
	}
	for i := range packets { // the peer ignores those that it has got already
		if err := b.Bind.Send(packets[i:i+1], to); err != nil {
			return err
		}
	}
	return nil
}
