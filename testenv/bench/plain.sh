# Starts the command in the arguments, and has CRIU dump and restore it on this host, to a tmpfs and with nothing sent.
# Runs in bash, as the init of new pid, mount and network namespaces. Prints the nanoseconds of both steps together.
set -e
ip link set lo up
dir=$(mktemp -d -p /dev/shm)
trap 'rm -r "$dir"' EXIT
complain() { grep -a -e Error "$dir/$1" >&2; exit 1; }
setsid "$@" </dev/null >"$dir/said" 2>&1 &
pid=$!
until grep -q ready "$dir/said"; do sleep 0.1; done
sleep 0.5
began=$(date +%s%N)
criu dump -t $pid -D "$dir" -o dump.log -v1 --tcp-established --network-lock skip || complain dump.log
dumped=$(date +%s%N)
sleep 0.3 # its pids become free
again=$(date +%s%N)
criu restore -D "$dir" -o restore.log -v1 --tcp-established -d || complain restore.log
echo $((dumped - began + $(date +%s%N) - again))
