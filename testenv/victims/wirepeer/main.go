// Command wirepeer is one end of a WireGuard link without drover, for comparison: the kernel's, or else the library's
// with its defaults. Host 1 or 2 has the address 10.200.0.1 or 10.200.0.2 on it.
//
//	wirepeer 1|2 ADDRESS-OF-THE-OTHER
package main

import (
	"errors"
	"net"
	"os"
	"strconv"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/conn"
	"golang.zx2c4.com/wireguard/device"
	"golang.zx2c4.com/wireguard/ipc"
	"golang.zx2c4.com/wireguard/tun"
	"golang.zx2c4.com/wireguard/wgctrl"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"drover/testenv/victims/vital"
)

const name, port = "wg0", 51820

func main() {
	own, err := strconv.Atoi(os.Args[1])
	if err == nil {
		err = connect(byte(own), net.ParseIP(os.Args[2]))
	}
	for err == nil {
		_ = unix.Pause() // the runtime's signals end it too
	}
	vital.Exit(err, 0)
}

func connect(own byte, other net.IP) error {
	if netlink.LinkAdd(&netlink.Wireguard{Name: name, TxQLen: -1}) != nil {
		if err := serve(); err != nil {
			return err
		}
	}
	c, err := wgctrl.New()
	if err != nil {
		return err
	}
	defer c.Close()
	subnet := net.IPNet{IP: net.IP{10, 200, 0, 0}, Mask: net.CIDRMask(24, 32)}
	peer := wgtypes.PeerConfig{PublicKey: keyOf(3 - own).PublicKey(), Endpoint: &net.UDPAddr{IP: other, Port: port}, AllowedIPs: []net.IPNet{subnet}}
	link := &netlink.Device{Name: name}
	return errors.Join(
		c.ConfigureDevice(name, wgtypes.Config{PrivateKey: new(keyOf(own)), ListenPort: new(port), Peers: []wgtypes.PeerConfig{peer}}),
		netlink.AddrAdd(link, &netlink.Addr{IPNet: &net.IPNet{IP: net.IP{10, 200, 0, own}, Mask: subnet.Mask}}),
		netlink.LinkSetUp(link),
	)
}

func keyOf(host byte) wgtypes.Key { return wgtypes.Key{1: host} }

// serve does what the program wireguard-go does.
func serve() error {
	link, err := tun.CreateTUN(name, device.DefaultMTU)
	if err != nil {
		return err
	}
	dev := device.NewDevice(link, conn.NewDefaultBind(), device.NewLogger(device.LogLevelError, ""))
	socket, err := ipc.UAPIOpen(name)
	if err != nil {
		return err
	}
	control, err := ipc.UAPIListen(name, socket)
	if err != nil {
		return err
	}
	go func() {
		for c, err := control.Accept(); err == nil; c, err = control.Accept() {
			go dev.IpcHandle(c)
		}
	}()
	return nil
}
