# Configuration of `drover worker`: one on every host, as root.
#
# Each key can be overruled by the environment (log.level by DROVER_LOG_LEVEL) and that by a flag (--log-level).
# The values below are the defaults. `drover join` writes this file with what the cluster knows.

# This host's name in the cluster: 1 to 63 of a-z, 0-9 and -. Empty: the machine's host name up to the first dot.
# It is in the host's certificate: to change it, join again.
name: ""

# Where this worker serves coordinators and other workers: one SSH port for everything.
listen: ":7202"

# Where the others reach it, host:port. Empty: the machine's host name with the port of listen.
advertise: ""

# What must survive a reboot: the journal, the workloads' records and their output, this worker's key and certificates.
# Mode 0700. Keep it on a local disk that honours fsync.
state_dir: /var/lib/drover

# What must not survive a reboot: sockets, and images in memory while a tree moves (a tmpfs is mounted below it).
run_dir: /run/drover

# The coordinators, host:port each. Any of them answers; list all.
coordinators: []

# Path of criu, version 4.2 or later. Empty: looked up in PATH.
criu: ""

# How much memory the trees that are moving here may take, in all: 8GiB, 512MiB. 0: as much as the host has free.
# A migration that does not fit is refused before anything is touched.
memory_limit: 0

# While a tree moves here its pages are kept apart, in its store, until it is rebuilt. How much memory all stores may take together: 4GiB,
# 512MiB. 0: as much as the host has free. A tree whose store does not fit is refused before anything is touched.
store_memory: 0

# How long pages of a tree that has left this host, or whose move here was undone, are kept for when it comes again: what the tree still has of
# them is not sent then. They are in memory only, within store_memory, and go first when anything else needs memory, or when the workload
# is removed. 0: nothing is kept.
keep_store: 10m

# A directory on a disk for what of a store has no room in memory, such as /var/lib/drover/stores. Empty: nothing goes to a disk. The
# files are encrypted with keys that are only in memory, have no names, and are gone when the move has ended or this host has failed.
store_spill: ""

# How much of a workload's output this host keeps, of stdout and of stderr each: 1GiB, 100MiB. The oldest lines go first. 0: all of it.
output_limit: 1GiB

# How much of the disk of state_dir restore points of other hosts may take: 200GiB. Each workload's newest point takes its size twice. If they take
# more, older points go first, and no further workload's are taken; the newest of a workload always stays. 0: all but a twentieth of the disk.
points_limit: 0

# How much of this host's processors copying may use while the tree runs, in percent of all of them: 25. 0: no limit. It is the worker's own
# processor time that counts, for all trees that leave this host together. A cut-over is not held back.
copy_cpu: 0

# The nice value that the worker has while a tree is copied that runs: 1 to 19 leave the processors to others that want them. 0: 5 in long rounds. While
# a tree stands still in its cut-over it is as usual too. It needs CAP_SYS_NICE, and counts among the processes of one cgroup.
copy_nice: 0

# Whether this host runs the command of `drover maintain`, as root: run or refuse.
maintenance_commands: run

log:
  # debug, info, warn or error. An error is something lost or given up, not a retry.
  level: info
  # text or json, one line an event, on standard error.
  format: text
