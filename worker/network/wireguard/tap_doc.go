package wireguard

// The code in tap*.go is the link that the WireGuard library reads and writes where the kernel has no WireGuard.
//
// The library's own device is fast because the kernel hands it up to 64 KiB of a TCP stream at once, and takes as much
// back. That does not work for TCP inside VXLAN, which is all that this link carries. Since Linux 6.17 a tap device can
// do the same for tunnels, so this package cuts such packets into segments (split), and puts segments together again
// (join). On older kernels each packet costs a system call.
