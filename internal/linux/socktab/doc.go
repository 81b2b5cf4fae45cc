// Package socktab reads the kernel's tables of sockets. ListTCP and ListUnix ask sock_diag(7) about the calling thread's
// network namespace. ParseInet, BoundUnix and MulticastGroups read the text files in /proc/PID/net, which say less but show
// another process's namespace without entering it.
//
// The sock_diag requests are written by hand because github.com/vishvananda/netlink always asks for TCP sockets in every
// state, of which a server may have a million, and reports neither a socket's cgroup nor a unix listener's waiting clients.
package socktab
