// Package wireguard encrypts the tunnel of the cluster networks.
//
// WireGuard chooses a peer by a packet's destination, but drover sends the packets for one address to different hosts: to
// its owner, or to the target of its move. So the tunnel stays VXLAN, between the hosts' addresses on a WireGuard link.
// Both meet in a network namespace of their own:
//
//	host       drover-vx, drover-in                  WireGuard's UDP socket
//	              │                                      │
//	namespace  VXLAN's UDP socket ── 198.19.0.0/16 ── drover-wg
//
// The namespace has no other link. No route or firewall rule that goes missing can therefore send a packet in the clear,
// only peers can reach VXLAN's port, and the host's firewall sees nothing between the two layers.
//
// The link is the kernel's if that has WireGuard. Otherwise it is a tap device, served by a process that outlives the
// worker (serve.go). Both speak the same protocol, and are configured through wgctrl. The private key of the link is in
// Keys.
//
// # The tap device
//
// The files tap*.go are the link that the WireGuard library reads and writes where the kernel has no WireGuard.
//
// The library's own device is fast because the kernel hands it up to 64 KiB of a TCP stream at once, and takes as much
// back. That does not work for TCP inside VXLAN, which is all that this link carries. Since Linux 6.17 a tap device can
// do the same for tunnels, so this package cuts such packets into segments (split), and puts segments together again
// (join). On older kernels each packet costs a system call.
package wireguard
