package service

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/internal/model/workload"
	"drover/worker/network"
	"drover/worker/points"
	"drover/worker/records"
	"drover/worker/resources"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// twoNetworks moves the test's goroutine into a new network for good, as 10.9.0.1. It makes netns the path of another
// one, which has 10.9.0.2.
func twoNetworks(t *testing.T, netns string) {
	runtime.LockOSThread()
	check(t, unix.Unshare(unix.CLONE_NEWNET))
	far, err := os.Open("/proc/thread-self/ns/net")
	check(t, err)
	t.Cleanup(func() { far.Close() })
	check(t, os.MkdirAll(filepath.Dir(netns), 0o700))
	check(t, os.Symlink(fmt.Sprint("/proc/self/fd/", far.Fd()), netns))
	check(t, unix.Unshare(unix.CLONE_NEWNET))
	attrs := netlink.NewLinkAttrs()
	attrs.Name = "end1"
	check(t, netlink.LinkAdd(&netlink.Veth{LinkAttrs: attrs, PeerName: "end2", PeerNamespace: netlink.NsFd(far.Fd())}))
	up := func(n byte) error {
		link, err := netlink.LinkByName(fmt.Sprint("end", n))
		if err != nil {
			return err
		}
		if err := netlink.AddrAdd(link, &netlink.Addr{IPNet: &net.IPNet{IP: net.IP{10, 9, 0, n}, Mask: net.CIDRMask(24, 32)}}); err != nil {
			return err
		}
		return netlink.LinkSetUp(link)
	}
	check(t, up(1))
	check(t, network.Within(netns, func() error { return up(2) }))
}

func TestDatagramsThatWaitAreSentWhenHoldingEnds(t *testing.T) {
	store, err := records.OpenStore(t.TempDir())
	check(t, err)
	spec := workload.Spec{Name: "dns", Kind: workload.Run, Address: "10.9.0.2/24"}
	check(t, store.Put(records.Record{Spec: spec, State: workload.Running}))
	here := &resources.Host{Store: store, RunDir: t.TempDir()}
	h := bareHost(t, here)
	defer h.dropHeldOutputs()
	netns := here.Address(spec).NetNS()
	twoNetworks(t, netns)
	outside, err := net.ListenPacket("udp", "10.9.0.1:80")
	check(t, err)
	defer outside.Close()
	var inside net.Conn
	check(t, network.Within(netns, func() (err error) { inside, err = net.Dial("udp", "10.9.0.1:80"); return err }))
	defer inside.Close()

	check(t, h.HoldOutput(t.Context(), "dns", true))
	var taken points.Taken
	resume, err := h.service("dns").pauseInputLocked(false, &taken)
	check(t, err)
	check(t, resume(nil))
	_, err = fmt.Fprint(inside, "answer")
	check(t, err)
	<-taken.Output.Waiting
	check(t, h.HoldOutput(t.Context(), "dns", false))

	check(t, outside.SetReadDeadline(time.Now().Add(20*time.Second)))
	if _, _, err := outside.ReadFrom(make([]byte, 100)); err != nil {
		t.Errorf("the answer is lost: %v", err)
	}
}
