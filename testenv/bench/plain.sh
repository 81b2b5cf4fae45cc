# Starts the command in the arguments, and has CRIU dump and restore it on this host, to a tmpfs and with nothing sent.
# The arguments before a "--" are a program that connects to the command. Either that or the command says "ready".
# Runs in bash, as the init of new pid, mount and network namespaces. Prints the nanoseconds of both steps together.
set -e
ip link set lo up
dir=$(mktemp -d -p /dev/shm)
trap 'rm -r "$dir"' EXIT
complain() { grep -a -e Error "$dir/$1" >&2; exit 1; }
load=()
while [ "$1" != -- ]; do load+=("$1"); shift; done
shift
setsid "$@" </dev/null >"$dir/said" 2>&1 &
pid=$!
if [ ${#load[@]} != 0 ]; then
	: >"$dir/load"
	sleep infinity | "${load[@]}" >"$dir/load" &
	until grep -q ready "$dir/load"; do sleep 0.1; done
fi
until grep -qs ready "$dir/said" "$dir/load"; do sleep 0.1; done
sleep 0.5
began=$(date +%s%N)
criu dump -t $pid -D "$dir" -o dump.log -v1 --tcp-established --network-lock skip || complain dump.log
dumped=$(date +%s%N)
sleep 0.3 # its pids become free
again=$(date +%s%N)
criu restore -D "$dir" -o restore.log -v1 --tcp-established -d || complain restore.log
echo $((dumped - began + $(date +%s%N) - again))
