package host

import (
	"os"

	"github.com/vishvananda/netlink"

	"drover/internal/errs"
)

// Tap returns a tap device on the bed's segment, for one virtual machine. The caller closes it.
func (b *Bed) Tap() (*os.File, error) {
	t, err := b.segment.addTap("machine", b.segment.bridge)
	return t.File, errs.WrapAs(errs.Failed, err, "connect a virtual machine to the bed")
}

// Uplink moves an interface of this machine into the bed's segment. It is only for a bed in a virtual machine, whose
// hosts then share a segment with those of the bed that has the machine's Tap.
func (b *Bed) Uplink(name string) error {
	link, err := netlink.LinkByName(name)
	if err == nil {
		err = netlink.LinkSetNsFd(link, int(b.segment.ns))
	}
	if err == nil {
		err = b.segment.connect(name, b.segment.bridge)
	}
	return errs.WrapAs(errs.Failed, err, "connect the bed to %s", name)
}
