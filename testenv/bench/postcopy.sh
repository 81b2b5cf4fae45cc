# Moves the tree of process PID to the host TARGET with CRIU's post-copy; runs on the source, in bash. The other images go as in
# byhand.sh, and the pages over plain TCP while the tree runs. Set: PID SOURCE TARGET LOG ADDRESS LOCK, as there.
# Says: begun, restored, dumped (the source has served its last page), each with the time in nanoseconds.
set -eo pipefail
options="--tcp-established --manage-cgroups=ignore"
dir=/run/images/final
mkdir $dir
mkfifo /run/images/serves

echo begun "$(date +%s%N)"
[ "$LOCK" != skip ] || ip address del "$ADDRESS/24" dev eth0
{
	criu dump -t "$PID" -D $dir -o log $options --network-lock "$LOCK" --lazy-pages --port 27000 --status-fd 3 3>/run/images/serves ||
		{ grep -a -e Error $dir/log >&2; exit 1; }
	echo dumped "$(date +%s%N)"
} &
read -r -d '' </run/images/serves || wait $!
[ -z "$ADDRESS" ] || [ "$LOCK" = skip ] || ip address del "$ADDRESS/24" dev eth0
tar -C / -cf - --exclude="${dir#/}/log" "${dir#/}" "${LOG#/}" | zstd -1 -q -c | ssh -S /run/ssh-master "root@$TARGET" "set -eo pipefail
	zstd -d -q -c | tar -C / -xf -
	mkfifo /run/images/asks
	criu lazy-pages -D $dir -o pages.log --page-server --address $SOURCE --port 27000 --status-fd 3 3>/run/images/asks </dev/null &
	read -r -d '' </run/images/asks
	[ -z '$ADDRESS' ] || ip address add '$ADDRESS/24' dev eth0
	criu restore -D $dir -o restore.log -d $options --lazy-pages || { grep -a -e Error $dir/restore.log >&2; exit 1; }
	echo restored \$(date +%s%N)
	[ -z '$ADDRESS' ] || arping -q -U -c 1 -I eth0 '$ADDRESS' </dev/null >/dev/null 2>&1
	wait"
wait $!
