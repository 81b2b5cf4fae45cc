# Client configuration: ~/.config/drover/client.yaml, or the file named by --config or DROVER_CONFIG. `drover cluster
# init` writes it for the first administrator.
#
# Environment variables override this file, for example DROVER_COORDINATORS=a:7201,b:7201.
# The values below are the defaults.

# The host:port of each coordinator, tried in this order. Followers forward requests to the leader.
coordinators: []

# Public key of the cluster's certificate authority, in authorized_keys format. The client connects only to coordinators
# that it has certified.
authority: ""

# Private SSH key file. It is tried first, then the keys in your SSH agent, then those in ~/.ssh.
identity: ""

# Defaults for `drover migrate` and `drover drain`.
migrate:
  # gentle, fast or must-move. Sets the defaults of other keys; see `drover migrate --help`.
  policy: fast
  # The pause to aim for. The service is frozen once the prediction fits it.
  downtime: 300ms
  # Maximum number of rounds before the freeze, 1 to 64. 0: set by the policy.
  max_rounds: 0
  # How long the source is held after the release. It resumes if the target's copy dies within this time.
  probation: 2s
  # Roll a migration back if it has no verdict within this time.
  deadline: 30m0s
  # Bandwidth limit of a migration in bytes per second, such as 100MB. 0: set by the policy.
  bandwidth: 0
  # When to fill in the target's memory: held (before the service runs) or running (while it runs, for a shorter pause).
  # Empty: chosen by size.
  fill: ""
  # none, s2 or zstd. Empty: adapt to the link and the CPUs.
  compression: ""
  # How to find changed pages: wp, softdirty or hash. Empty: the best that the source's kernel supports.
  tracker: ""
