// Package networks tests cluster networks on hosts in different subnets, behind a router that filters source addresses.
// Its clients check every byte. make bench-networks measures their gaps, and the tunnel's throughput.
package networks
