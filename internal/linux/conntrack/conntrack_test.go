package conntrack

import (
	"errors"
	"fmt"
	"net/netip"
	"testing"

	"golang.org/x/sys/unix"

	"drover/internal/linux/thread"
)

func TestTranslatedFlowsAreFoundAsTheyWereAddedUntilTheyAreDeleted(t *testing.T) {
	for _, format := range []string{"10.0.0.%d:%d", "[fd00::%d]:%d"} {
		at := func(n int) netip.AddrPort { return netip.MustParseAddrPort(fmt.Sprintf(format, n, 2000+n)) }
		flow, other := OpenFlow(at(1), at(2)), OpenFlow(at(5), at(6))
		flow.Inner, flow.Masked = at(3), at(4)
		isFlow := func(f Flow) bool { f.Life = flow.Life; return f == flow }
		err := thread.Doomed(func() error { return unix.Unshare(unix.CLONE_NEWNET) }, func() error {
			c, err := Open()
			if err != nil {
				return err
			}
			defer c.Close()
			if err := errors.Join(c.Replace(OpenFlow(at(1), at(2))), c.Replace(flow), c.Replace(other)); err != nil {
				return err
			}
			exported, err := Export(c.socket)
			if err := errors.Join(err, c.Delete(flow), Import(c.socket, exported)); err != nil {
				return err
			}
			for i, by := range []Selector{ByClient, ByPublic, ByInner} {
				if got, err := c.List(by, at(i+1).Addr()); err != nil || len(got) != 1 || !isFlow(got[0]) {
					t.Errorf("the flows of %s are %+v: %v", at(i+1), got, err)
				}
			}
			if got, _, err := c.Get(flow.Proto, flow.Inner, flow.Masked); err != nil || !isFlow(got) {
				t.Errorf("a reply matches %+v: %v", got, err)
			}
			err = DeleteFunc(at(1).Addr(), isFlow)
			for f, want := range map[Flow]bool{flow: false, other: true} {
				if _, found, err := c.Get(f.Proto, f.Client, f.Public); err != nil || found != want {
					t.Errorf("after the deletion, %+v is found: %v, %v", f, found, err)
				}
			}
			return err
		})
		if err != nil {
			t.Errorf("%+v: %v", flow, err)
		}
	}
}
