package year

import (
	"net/netip"
	"os"
	"strings"
)

// The clients of web use the own address of its home, which ifupdown configures. The address with which that host has joined
// is its spare. The last release cannot move a host's address, so a year that begins under it has a second one.
const (
	addressHost   = "delta"
	addressHolder = "web"
	addressFile   = "/etc/network/interfaces.d/lan"
)

func (w *world) movesHostAddress() bool { return !w.old && inCast(addressHolder) }

// giveHostAddress makes the address of web the only one of its home.
func (w *world) giveHostAddress() error {
	if !w.movesHostAddress() {
		return nil
	}
	m, own := w.machine(addressHost), defined(addressHolder).address
	m.spare = m.address()
	m.Options.Address = "" // from now on, ifupdown alone gives it one
	_, err := m.sh(w.ctx, `printf 'auto eth0\niface eth0 inet static\n\taddress `+own+`/24\n' >`+addressFile+`
		sed -i '/^advertise/s/`+m.spare+`/`+own+`/' /etc/drover/worker.yaml
		ip address flush dev eth0 scope global; ifup eth0; systemctl restart drover-worker`)
	return err
}

// address returns the machine's own address.
func (m *machine) address() string {
	if m.spare == "" {
		return netip.MustParsePrefix(m.Options.Address).Addr().String()
	}
	own := defined(addressHolder).address
	if text, _ := os.ReadFile(m.Path(addressFile)); strings.Contains(string(text), own) {
		return own
	}
	return m.spare
}

// spareFlag returns what a command needs besides that adopts a workload on a host, or on any if that is "".
func (w *world) spareFlag(d definition, host string) []string {
	m := w.machine(addressHost)
	if d.name != addressHolder || host != "" && host != m.Name || m.address() != d.address {
		return nil
	}
	return []string{"--spare", m.spare}
}

// isInherited reports whether a line of a snapshot has the address that stays with the last host of web, or the spare.
func (w *world) isInherited(line string) bool {
	return w.movesHostAddress() && (strings.Contains(line, ": address "+defined(addressHolder).address+"/") ||
		strings.HasPrefix(line, addressHost+": address "+w.machine(addressHost).spare+"/"))
}
