# node.sh N NODE_ADDRESS...: prepares this host as the Nth node, also for later boots. /etc/kube/config is an admin's.
# GUEST is true in a virtual machine, which has all cgroup controllers and lets OOM scores be lowered, and otherwise false.
n=$1
shift
mkdir -p /opt/lab /etc/containerd /etc/cni/net.d

# Test hosts may lack cgroup controllers. runc fails on a limit that it cannot set, and the kubelet then names no slice.
cat >/opt/lab/runc <<'END'
#!/bin/sh
for arg; do
	[ "$was" != --bundle ] || { jq -c 'del(.linux.resources.cpu, .linux.resources.memory, .linux.resources.unified, .linux.resources.hugepageLimits)
		| .linux.cgroupsPath |= sub("^/k8s.io/"; "system.slice:cri-containerd:")' "$arg/config.json" >"$arg/new" && mv "$arg/new" "$arg/config.json"; }
	was=$arg
done
exec runc "$@"
END
runc=/opt/lab/runc restricted=true enforced=
if $GUEST; then runc=runc restricted=false enforced=pods; fi
cat >/etc/containerd/config.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "registry.k8s.io/pause:3.10"
restrict_oom_score_adj = $restricted
cni = {bin_dir = "/usr/lib/cni", conf_dir = "/etc/cni/net.d"}
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
runtime_type = "io.containerd.runc.v2"
options = {BinaryName = "$runc", SystemdCgroup = true}
END
cat >/etc/cni/net.d/10-lab.conflist <<END
{"cniVersion": "1.0.0", "name": "lab",
 "plugins": [{"type": "bridge", "bridge": "cni0", "isDefaultGateway": true, "hairpinMode": true, "ipam": {"type": "host-local", "subnet": "10.244.$n.0/24"}},
             {"type": "portmap", "capabilities": {"portMappings": true}}]}
END
cat >/etc/kube/kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
cgroupDriver: systemd
cgroupsPerQOS: $GUEST
enforceNodeAllocatable: [$enforced]
protectKernelDefaults: true
oomScoreAdj: 0
failSwapOn: false
resolvConf: ""
clusterDNS: [10.96.0.10]
clusterDomain: cluster.local
imageGCHighThresholdPercent: 100
evictionHard: {nodefs.available: "0%", imagefs.available: "0%"}
localStorageCapacityIsolation: false
END
{
	echo 'ln -sf /dev/null /dev/kmsg; sysctl -qw net.ipv4.ip_forward=1; ip route replace 10.96.0.0/16 dev eth0'
	echo 'sysctl -eqw net.bridge.bridge-nf-call-iptables=1' # of this host's network alone
	i=0
	for node; do
		i=$((i + 1))
		if [ $i = "$n" ]; then own=$node; else echo "ip route replace 10.244.$i.0/24 via $node"; fi
	done
} >/opt/lab/prepare
unit() {
	name=$1
	sed "s/-admin}/-$2}/" /etc/kube/config >"/etc/kube/$name.config"
	shift 2
	printf '[Unit]\nStartLimitIntervalSec=0\n[Service]\nEnvironment=GOGC=400\nExecStartPre=/bin/sh -e /opt/lab/prepare\nExecStart=/usr/local/bin/%s %s\nRestart=always\nRestartSec=1\n' \
		"$name" "--kubeconfig /etc/kube/$name.config $*" >"/etc/systemd/system/$name.service"
}
unit kubelet "kubelet$n" --config /etc/kube/kubelet.yaml --node-ip "$own"
unit kube-proxy kube-proxy --proxy-mode nftables --cluster-cidr 10.244.0.0/16 --oom-score-adj 0 \
	--conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0
chmod +x /opt/lab/runc
systemctl add-wants --quiet multi-user.target containerd.service
systemctl restart containerd

# One image of this host's programs, the same on each node. It is also the sandbox's.
mkdir -p /disk/image /disk/empty/tmp /disk/empty/data /disk/empty/etc
cd /disk/image
chmod 1777 /disk/empty/tmp /disk/empty/data
printf 'root:x:0:0::/:/bin/sh\npostgres:x:999:999::/data:/bin/sh\n' >/disk/empty/etc/passwd
pg=$(echo /usr/lib/postgresql/*/bin)
set -- /bin/sh /bin/cat /bin/sleep /bin/ls /bin/mkdir /usr/bin/locale /usr/bin/perl
files=
if ! $GUEST; then # an emulated processor would hash these for minutes
	set -- "$@" /usr/bin/redis-server /usr/bin/redis-cli "$pg/postgres" "$pg/initdb" "$pg/psql"
	files="${pg%bin}lib/dict_snowball.so ${pg%bin}lib/plpgsql.so /usr/share/postgresql /usr/share/zoneinfo/UTC"
fi
tar -ch --mtime @0 --sort name -f layer.tar "$@" $(ldd "$@" | grep -o '/[^ :]* ' | sort -u) /usr/lib/*/perl-base $files -C /disk/empty tmp data etc 2>/dev/null
cat >config.json <<END
{"architecture": "$(dpkg --print-architecture)", "os": "linux", "config": {"Cmd": ["/bin/sleep", "inf"], "Env": ["PATH=/usr/bin:/bin:$pg"]},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum <layer.tar | cut -c 1-64)"]}}
END
echo '[{"Config": "config.json", "RepoTags": ["localhost/lab:1", "registry.k8s.io/pause:3.10"], "Layers": ["layer.tar"]}]' >manifest.json
tar -c config.json manifest.json layer.tar | ctr -n k8s.io images import - >/dev/null
rm -r /disk/image /disk/empty
