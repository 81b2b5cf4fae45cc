package rawnl

import (
	"errors"
	"testing"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"drover/internal/linux/thread"
)

// inNewNetwork runs f in a network namespace of its own.
func inNewNetwork(t testing.TB, f func() error) {
	t.Helper()
	if err := thread.Doomed(func() error { return unix.Unshare(unix.CLONE_NEWNET) }, f); err != nil {
		t.Fatal(err)
	}
}

// addAddress returns the request that gives the loopback link its n-th address.
func addAddress(n uint32) Message {
	header := append([]byte{unix.AF_INET, 32, 0, 0}, U32(1)...) // struct ifaddrmsg
	return Message{unix.RTM_NEWADDR, unix.NLM_F_CREATE | unix.NLM_F_EXCL, Attrs{Bytes(unix.IFA_LOCAL, BE32(10<<24+n))}.Encode(header)}
}

var listAddresses = []byte{unix.AF_INET, unix.SizeofIfAddrmsg - 1: 0}

// withAddresses runs f in a new network namespace that has n addresses.
func withAddresses(t testing.TB, n uint32, f func(*Conn) error) {
	t.Helper()
	inNewNetwork(t, func() error {
		c, err := Dial(unix.NETLINK_ROUTE)
		if err != nil {
			return err
		}
		defer c.Close()
		var batch []Message
		for i := range n {
			batch = append(batch, addAddress(i))
		}
		if _, err := c.Send(batch...); err != nil {
			return err
		}
		return f(c)
	})
}

func TestADumpOfManyDatagramsIsReadToItsEnd(t *testing.T) {
	const n = 3000
	withAddresses(t, n, func(c *Conn) error {
		all, err := c.Dump(unix.RTM_GETADDR, listAddresses)
		if len(all) != n {
			t.Errorf("%d of %d addresses are listed", len(all), n)
		}
		return err
	})
}

func TestAnErrorNamesTheRejectedMessageAndSparesTheNextRequest(t *testing.T) {
	withAddresses(t, 1, func(c *Conn) error {
		if _, err := c.Send(addAddress(1), addAddress(0), addAddress(0)); !errors.Is(err, Error{1, unix.EEXIST}) {
			t.Errorf("got %#v", err)
		}
		_, err := c.Send(addAddress(2))
		return err
	})
}

func TestAttributesThatAreCutShortAreMissing(t *testing.T) {
	b := Attrs{Bytes(1, []byte{7}), Nested(2, Bytes(3, CString("eth")))}.Encode(nil)
	if got := Parse(b).Text(2, 3); got != "eth" {
		t.Errorf("got %q", got)
	}
	for n := range b {
		if got := Find(b[:n], 2, 3); got != nil {
			t.Errorf("the first %d bytes have %q", n, got)
		}
	}
}

// BenchmarkDump opens a socket, lists 100 objects and decodes their attributes, with this package and with the library.
func BenchmarkDump(b *testing.B) {
	for name, dump := range map[string]func() error{"rawnl": dumpByHand, "mdlayher": dumpByLibrary} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			withAddresses(b, 100, func(*Conn) (err error) {
				var before, after unix.Timespec
				err = unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &before)
				for range b.N {
					err = errors.Join(err, dump())
				}
				err = errors.Join(err, unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &after))
				b.ReportMetric(float64(after.Nano()-before.Nano())/float64(b.N), "cpu-ns/op")
				return err
			})
		})
	}
}

func dumpByHand() error {
	c, err := Dial(unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer c.Close()
	all, err := c.Dump(unix.RTM_GETADDR, listAddresses)
	for _, body := range all {
		if len(Parse(body[unix.SizeofIfAddrmsg:])) == 0 {
			return errors.New("an address has no attributes")
		}
	}
	return err
}

func dumpByLibrary() error {
	c, err := netlink.Dial(unix.NETLINK_ROUTE, nil)
	if err != nil {
		return err
	}
	defer c.Close()
	all, err := c.Execute(netlink.Message{Header: netlink.Header{Type: unix.RTM_GETADDR, Flags: netlink.Request | netlink.Dump}, Data: listAddresses})
	for _, m := range all {
		if _, err := netlink.UnmarshalAttributes(m.Data[unix.SizeofIfAddrmsg:]); err != nil {
			return err
		}
	}
	return err
}
