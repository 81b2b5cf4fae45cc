"""Runs the script in its argument, opens sockets and a tun device, and then evaluates each line that comes to port 7000."""
import fcntl, os, select, socket, struct, subprocess, sys
from socket import AF_INET6, IPPROTO_IP, IPPROTO_IPV6, SOCK_DGRAM, inet_aton

def sh(script):
    return subprocess.run(script, shell=True, check=True, stdout=subprocess.PIPE, text=True).stdout

sh(sys.argv[1])
eth0 = socket.if_nametoindex('eth0')

tun = os.open('/dev/net/tun', os.O_RDWR)
fcntl.ioctl(tun, 0x400454ca, struct.pack('16sH22x', b'vpn', 0x1001))  # TUNSETIFF: a tun without packet information
sh('ip address add 172.31.0.1/24 dev vpn; ip link set vpn addrgenmode none; ip link set vpn up')
ping = socket.socket(type=SOCK_DGRAM, proto=socket.IPPROTO_ICMP)
bridged = socket.socket(type=SOCK_DGRAM)
bridged.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b'br0')
bridged.bind(('172.30.0.1', 53))

member = socket.socket(type=SOCK_DGRAM)
member.bind(('', 5353))
member.setsockopt(IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, inet_aton('239.1.2.3') + struct.pack('4xi', eth0))
member.setsockopt(IPPROTO_IP, socket.IP_MULTICAST_IF, struct.pack('8xi', eth0))
member6 = socket.socket(AF_INET6, SOCK_DGRAM)
member6.setsockopt(IPPROTO_IPV6, socket.IPV6_JOIN_GROUP, socket.inet_pton(AF_INET6, 'ff15::7') + struct.pack('i', eth0))

def drop_tuns():
    global tun
    tun = os.close(tun)
    sh('ip link delete tap7')

def tunnels():
    """Reports whether a datagram to the tun's subnet comes out of its descriptor, if there is one."""
    if tun is None:
        return True
    with socket.socket(type=SOCK_DGRAM) as s:
        s.sendto(b'inside', ('172.31.0.2', 9))
    return os.read(tun, 2000).endswith(b'inside')

def heard(word):
    """Reports whether the word has come to the group."""
    while select.select([member], [], [], 0)[0]:
        if member.recv(100) == word.encode():
            return True
    return False

def settings():
    """Describes the network, without what differs from host to host."""
    return sh(r'''
        for table in 'inet own' 'netdev early'; do nft -s list table $table; done
        for save in iptables-nft ip6tables-nft iptables-legacy ip6tables-legacy; do $save-save 2>&1 | grep ^-; done
        for link in br0 near far tap7 vpn; do ip -d link show $link 2>&1 | sed -E 's/[a-z_]+_timer +[0-9.]+//g; s/state [A-Z]+//'; done
        ip link show eth0 | grep -o 'mtu [0-9]*\|alias.*'
        ip -o address | sort; ip route show table all | grep -v 'drover-host\|^multicast' | sort; ip -6 rule; ip rule
        ip neighbour show nud permanent; ip neighbour show proxy
        sysctl net 2>/dev/null | grep -v 'nf_conntrack_count'
        grep -c 030201EF /proc/net/igmp; grep -c ^.*ff15 /proc/net/igmp6''').replace('\n', '|')

closed = socket.create_server(('', 6379))
server = socket.create_server(('', 7000))
while True:
    connection, _ = server.accept()
    try:
        with connection, connection.makefile('r') as lines:
            for line in lines:
                connection.sendall(f'{eval(line)}\n'.encode())
    except OSError as e:  # a recovery closes the connection
        print(e, flush=True)
