package doctor

import (
	"net"
	"slices"
	"testing"

	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
)

func TestPortsClash(t *testing.T) {
	on := func(proto, addr string, port int) workerapi.Listener {
		return workerapi.Listener{Proto: proto, Address: addr, Port: port}
	}
	for _, c := range []struct {
		a, b workerapi.Listener
		want bool
	}{
		{on("tcp", "0.0.0.0", 80), on("tcp", "10.0.0.1", 80), true},
		{on("tcp", "10.0.0.1", 80), on("tcp", "10.0.0.1", 80), true},
		{on("tcp", "10.0.0.1", 80), on("tcp", "10.0.0.2", 80), false},
		{on("tcp", "10.0.0.1", 80), on("tcp6", "::", 80), true},
		{on("tcp6", "fd00::1", 80), on("tcp", "0.0.0.0", 80), false},
		{on("mptcp", "0.0.0.0", 80), on("tcp", "0.0.0.0", 80), true},
		{on("tcp", "0.0.0.0", 80), on("udp", "0.0.0.0", 80), false},
		{on("tcp", "0.0.0.0", 80), on("tcp", "0.0.0.0", 81), false},
	} {
		if check.PortsClash(c.a, c.b) != c.want || check.PortsClash(c.b, c.a) != c.want {
			t.Errorf("%v and %v: want %v both ways", c.a, c.b, c.want)
		}
	}
}

func TestPortsAreReadFromProc(t *testing.T) {
	const tcp = `  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 0100007F:18EB 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 1 1 0 100 0 0 10 0
   1: 3200000A:18EB 0900000A:C350 01 00000000:00000000 00:00000000 00000000     0        0 2 1 0 20 4 0 10 -1
`
	const udp6 = ` 1: 000000000000000000000000010000FE:0035 00000000000000000000000000000000:0000 07 00000000:00000000 00:00000000 00000000 0 0 3 2 0 0
torn
`
	want := []workerapi.Listener{{Proto: "tcp", Address: "127.0.0.1", Port: 6379}}
	if got := check.ParsePorts("tcp", tcp); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if got := check.ParsePorts("udp6", udp6); len(got) != 1 || got[0].Port != 53 {
		t.Errorf("got %v", got)
	}
}

func TestAMACAddressIsParsed(t *testing.T) {
	if mac := parseMAC("02:00:00:00:00:01"); mac.String() != (net.HardwareAddr{2, 0, 0, 0, 0, 1}).String() {
		t.Errorf("got %v", mac)
	}
}
