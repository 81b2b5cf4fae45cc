# Configuration of `drover worker`, which runs as root on every host. `drover join` writes this file.
#
# An environment variable (DROVER_LOG_LEVEL for log.level) overrides this file, and a flag (--log-level) overrides both.
# The values below are the defaults.

# Name in the cluster: 1 to 63 characters from a-z, 0-9 and -. Empty: the host name up to the first dot. The name is
# part of the certificate, so changing it requires joining again.
name: ""

# Address to listen on. This one SSH port carries all traffic.
listen: ":7202"

# The host:port where other members reach it. Empty: the host name and the listen port.
advertise: ""

# Persistent state: the journal, service records and output, and this worker's key and certificates. Mode 0700. Use a
# local disk that honours fsync.
state_dir: /var/lib/drover

# Runtime state, which must not survive a reboot: sockets, and a tmpfs for the images of moving services.
run_dir: /run/drover

# The host:port of each coordinator. List all of them.
coordinators: []

# Path of criu, version 4.2 or later. Empty: search PATH.
criu: ""

# Total memory for incoming services, such as 8GiB. A move that does not fit is refused before it starts. 0: all free
# memory.
memory_limit: 0

# Total memory for stores, such as 4GiB. A store holds the pages of an incoming service until it is rebuilt. A move
# whose store does not fit is refused before it starts. 0: all free memory.
store_memory: 0

# How long to cache the memory of a service that moved away or whose move here failed, so that the next move here sends
# only what changed. The cache counts towards store_memory. It is dropped when memory is needed or the service is
# removed. 0: no cache.
keep_store: 10m

# Disk directory for the part of a store that does not fit in memory, such as /var/lib/drover/stores. The files are
# unnamed, encrypted with keys held only in memory, and vanish when the move ends or the host fails. Empty: never use
# the disk.
store_spill: ""

# Output to keep per service, for stdout and stderr each. The oldest lines are dropped first. 0: keep everything.
output_limit: 1GiB

# Disk space in state_dir for other hosts' restore points, such as 200GiB. A service's newest point takes twice its
# size and is always kept. At the limit, older points are deleted and no new service is accepted. 0: leave 5 % of the
# disk free.
points_limit: 0

# Each stored restore point is read and checked within this period; drover health warns if one was not. 0: the default.
verify_points_every: 24h

# Share of the time in which that may keep the disk busy, in percent. 0: the default.
verify_points_share: 10

# File with the endpoints and keys of the buckets that drover protect --offsite names. Only root may read it. See
# docs/restore-points.md.
offsite_credentials: /etc/drover/offsite.yaml

# CPU limit for copying running services, in percent of all CPUs. It counts the worker's CPU time for all outgoing moves
# together. Cut-overs are never limited. 0: no limit.
copy_cpu: 0

# Nice value of the worker while it copies running services, 1 to 19. Cut-overs run at normal priority. This needs
# CAP_SYS_NICE and has effect only within one cgroup. 0: use 5 during long rounds.
copy_nice: 0

# Who saves the quiet TCP connections of a server with many clients, in moves and restore points: drover or criu. CRIU
# pauses the server for longer. A move uses criu if either host says so.
move_connections: drover

# Who saves and creates the threads and forks of a program that has many: drover or criu. CRIU pauses the program for
# longer. Each host decides about its half of a move. `move_connections: criu` implies criu.
move_tasks: drover

# Whether to run the commands of `drover maintain` as root: run or refuse.
maintenance_commands: run

# The watchdog device, such as /dev/watchdog, that resets this machine if a lease of `drover protect --auto` cannot be
# enforced. Empty: none.
watchdog: ""

# The tunnel of the cluster's networks: the address at which the other hosts reach it, and its UDP port. It is made
# when the cluster has a network. Empty: the address in advertise. See docs/network.md.
tunnel_address: ""
tunnel_port: 7203

# The packet mark and the routing table for traffic that waits on the target of a move. Change them if other software
# uses the same. drover also uses the next mark, and the table whose number is 65536 higher.
divert_mark: 53763
divert_table: 7203

# For networks with --announce table: the routing table that BIRD or FRR exports.
announce_table: 7204

# For networks with --announce hook: the program that tells the provider, such as /etc/drover/announce. Empty: this host
# takes no service of such a network.
announce_hook: ""

# How a service that has moved here answers until the network has followed its address: both (directly and through its
# last host) or direct. Choose direct if the network does not filter source addresses, or datagrams arrive twice.
announce_replies: both

log:
  # debug, info, warn or error. Errors report something lost or abandoned, never a retry.
  level: info
  # text or json. Each event is one line on standard error.
  format: text
