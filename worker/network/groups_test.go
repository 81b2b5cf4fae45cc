package network

import (
	"bytes"
	"errors"
	"net"
	"os"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

func TestGroupsThatWereJoinedBehindAFenceAreReportedAfterIt(t *testing.T) {
	l, w := newLAN(t), families[0]
	l.host("alpha", w.alpha)
	l.host("client", w.client)
	ns := l.workload("alpha", "member", Config{Address: w.address, Fenced: true})
	group := net.IPv4(239, 1, 2, 3).To4()
	l.in("member", func() error {
		link, err := net.InterfaceByName(eth0)
		if err != nil {
			return err
		}
		member, err := net.ListenMulticastUDP("udp4", link, &net.UDPAddr{IP: group, Port: 5353})
		if err == nil {
			t.Cleanup(func() { member.Close() })
		}
		return err
	})
	var wire *os.File
	l.in("client", func() error {
		return withLink(eth0, func(_ *netlink.Handle, link netlink.Link) (err error) {
			wire, err = packetSocket(link.Attrs().Index, unix.ETH_P_IP)
			return err
		})
	})
	defer wire.Close()
	if err := errors.Join(Unfence(ctx, ns, w.address.Addr()), ReportGroups(ns)); err != nil {
		t.Fatal(err)
	}
	answered := false
	err := listen(ctx, wire, time.Minute, func(frame []byte) (more bool) {
		const protocol, currentExclude = 23, 2 // the record that answers a query; a join sends another
		if frame[protocol] == unix.IPPROTO_IGMP && bytes.Contains(frame, []byte{0x11, 1, 0xee, 0xfe}) {
			t.Error("the query has left the namespace")
		}
		answered = frame[protocol] == unix.IPPROTO_IGMP && bytes.Contains(frame, append([]byte{currentExclude, 0, 0, 0}, group...))
		return !answered
	})
	if err != nil || !answered {
		t.Errorf("no report: %v", err)
	}
}
