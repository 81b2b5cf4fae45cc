# Configuration of `drover coordinator`. `drover cluster init` and `drover join` write this file.
#
# An environment variable (DROVER_LOG_LEVEL for log.level) overrides this file, and a flag (--log-level) overrides both.
# The values below are the defaults.

# Name in the cluster: 1 to 63 characters from a-z, 0-9 and -. Empty: the host name up to the first dot. The name is
# part of the certificate, so changing it requires joining again.
name: ""

# Address to listen on. This one SSH port carries all traffic.
listen: ":7201"

# The host:port where other members reach it. Empty: the host name and the listen port. If it changes, the
# coordinator tells the others at its next start.
advertise: ""

# The host:port of the other coordinators, in addition to those in the record. It is needed only if all of them get new
# addresses at once. It may include this one.
peers: []

# The record, the certificate authority, and this coordinator's key and certificates. Mode 0700. Use a local disk that
# honours fsync. Anyone who can read it controls the cluster, so protect backups like a root password.
state_dir: /var/lib/drover-coordinator

# full or witness. A witness votes and keeps the record, but never leads. Empty: full.
duty: ""

log:
  # debug, info, warn or error. Errors report something lost or abandoned, never a retry.
  level: info
  # text or json. Each event is one line on standard error.
  format: text
