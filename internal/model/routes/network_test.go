package routes

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
)

func TestWhichAddressesOfARangeAreGivenOut(t *testing.T) {
	for text, want := range map[string]string{
		"10.0.0.0/30": "[10.0.0.1 10.0.0.2]", "10.0.0.4/31": "[10.0.0.4 10.0.0.5]", "10.0.0.7/32": "[10.0.0.7]", "fd00::/126": "[fd00::1 fd00::2]",
	} {
		if got := fmt.Sprint(slices.Collect(Network{Range: netip.MustParsePrefix(text)}.Addresses())); got != want {
			t.Errorf("%s has %s, want %s", text, got, want)
		}
	}
}

func TestAHostsAddressTellsItsNumber(t *testing.T) {
	for _, like := range []netip.Addr{netip.IPv4Unspecified(), netip.IPv6Unspecified()} {
		for _, number := range []int{1, 256, MaxNumber} {
			if addr := HostAddress(number, like); NumberOf(addr) != number || !HostRange(like).Contains(addr) {
				t.Errorf("host %d is at %s", number, addr)
			}
		}
	}
}

func TestRangesInWhichNoWorkloadCanLiveAreRefused(t *testing.T) {
	for _, text := range []string{"0.0.0.0/0", "::/0", "127.0.1.0/24", "198.19.4.0/24", "224.0.0.0/24", "fe80::/64", "::ffff:10.0.0.0/104", "10.0.0.1/24"} {
		if (Network{Name: "n", Range: netip.MustParsePrefix(text)}).Check() == nil {
			t.Errorf("%s is taken", text)
		}
	}
}
