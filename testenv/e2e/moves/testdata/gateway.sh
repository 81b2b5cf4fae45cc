# Sets up a network namespace as an entry point might, with one of everything that moves.
set -e
sysctl -qw net.core.somaxconn=777 net.ipv4.ip_forward=1 net.ipv4.conf.eth0.forwarding=0 net.ipv4.conf.eth0.arp_accept=1 \
	net.ipv4.icmp_ratelimit=80 net.ipv4.ping_group_range='0 100' net.ipv4.ip_local_reserved_ports=5000-5010,6000

ip link set eth0 mtu 1400 alias outside
ip address add 10.77.0.62/24 dev eth0 label eth0:1
ip address add fd07::62/64 dev eth0 nodad
ip address add 192.0.2.7/32 dev lo
ip link add br0 type bridge forward_delay 500
ip link add near type veth peer name far
ip link set near master br0 up
ip link set near type bridge_slave cost 7 hairpin on
ip address add 172.30.0.1/24 dev br0
ip link set br0 up
mkdir -p /dev/net
mknod /dev/net/tun c 10 200
ip tuntap add tap7 mode tap user 33

ip route add blackhole 198.51.100.0/24
ip route add 203.0.113.0/24 nexthop via 10.77.0.2 nexthop via 10.77.0.3 weight 2
ip route add default via 10.77.0.99 table 7 mtu 1300
ip route add fd08::/64 via fd07::1 metric 5
ip rule add from 10.77.0.62 lookup 7
ip rule del pref 32767
ip neighbour add 10.77.0.200 lladdr 02:00:00:00:02:00 dev eth0
ip neighbour add proxy 10.77.0.201 dev eth0

nft -f - <<'RULES'
table inet own {
	comment "the workload's"
	counter seen {}
	quota some { over 9 bytes used 9 bytes }
	set blocked { type ipv4_addr; flags interval; elements = { 10.1.0.0/16, 10.2.0.0/16, 10.9.0.1-10.9.0.7, 240.0.0.0/4 } }
	set pairs { type ipv4_addr . inet_service; flags interval; elements = { 10.3.0.0/24 . 1-9, 10.4.0.1 . 80 } }
	set recent { type ipv4_addr; flags dynamic; size 100; }
	set banned { type ipv4_addr; flags timeout; timeout 1d; }
	map ways { type inet_service : verdict; elements = { 7000 : jump allowed, 6379 : drop } }
	chain allowed { tcp flags syn counter name seen accept; }
	chain in {
		type filter hook input priority 0; policy drop;
		iif lo accept
		ct state established,related accept
		ip saddr @blocked quota name some drop
		ip saddr . tcp dport @pairs reject with tcp reset
		tcp dport 22 add @recent { ip saddr limit rate 3/minute } log prefix "ssh " accept
		tcp dport 23 jump { ip saddr 10.5.0.1 accept; drop; }
		iif eth0 tcp dport vmap @ways
		udp dport { 5353, 6000-6010 } accept
		meta l4proto { icmp, igmp, icmpv6 } accept
	}
	chain redirected { type nat hook prerouting priority -100; tcp dport 7001 redirect to :7000; }
}
table netdev early { chain in { type filter hook ingress device eth0 priority 0; ip saddr 10.6.0.1 drop; }; }
RULES
iptables-nft -A INPUT -p tcp -m multiport --dports 81,82 -m comment --comment closed -j REJECT --reject-with tcp-reset
ip6tables-nft -A INPUT -p udp -m multiport --dports 81,82 -j DROP
iptables-legacy -N mine
iptables-legacy -A mine -p tcp --dport 83 -m limit --limit 1/s -j DROP
iptables-legacy -A INPUT -j mine
ip6tables-legacy -A INPUT -p tcp --dport 84 -j DROP
