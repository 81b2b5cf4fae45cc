package kinds

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"drover/internal/model/workload"
	"drover/testenv/drivertest"
	"drover/worker/driver/container/manager"
	"drover/worker/driver/supervisor"
	"drover/worker/files"
)

// podScript defines a function that makes a pod with one container in containerd, as the kubelet would. Its arguments are
// the digit of which the pod's UID and ids are made, and more options for the container.
const podScript = `systemctl start containerd; mkdir -p /tmp/image /var/lib/kubelet; cd /tmp/image
tar -chf layer.tar /usr/bin/sleep $(ldd /usr/bin/sleep | grep -o '/[^ :]* ') 2>/dev/null
echo '{"architecture": "'$(dpkg --print-architecture)'", "os": "linux", "config": {"Cmd": ["/usr/bin/sleep", "inf"]},
	"rootfs": {"type": "layers", "diff_ids": ["sha256:'$(sha256sum <layer.tar | cut -c 1-64)'"]}}' >config.json
echo '[{"Config": "config.json", "RepoTags": ["localhost/small:1"], "Layers": ["layer.tar"]}]' >manifest.json
tar -c * | ctr -n k8s.io images import -
ln -s ` + inside + ` /tmp/drover-seat; printf '#!/bin/sh\nexec /tmp/drover-seat pod "$@"' >/tmp/seat; chmod +x /tmp/seat
pod() {
	id=$(printf %064d 0 | tr 0 $1) uid=$(printf %032d 0 | tr 0 $1) cri=io.kubernetes.cri
	dir=/var/lib/kubelet/pods/$uid sandbox=f${id#?}
	shift
	mkdir -p $dir/volumes/kubernetes.io~empty-dir/data $dir/shm /var/log/pods/$uid/main; touch $dir/etc-hosts
	run="ctr -n k8s.io run --detach --null-io --cpu-shares 0 --annotation $cri.sandbox-uid=$uid --annotation $cri.sandbox-id=$sandbox"
	run="$run --mount type=bind,src=$dir/shm,dst=/dev/shm,options=rbind"
	$run --annotation $cri.sandbox-log-directory=/var/log/pods/$uid localhost/small:1 $sandbox
	ns=/proc/$(cat /run/containerd/*.task/k8s.io/$sandbox/init.pid)/ns
	$run --annotation $cri.container-name=main --with-ns network:$ns/net --with-ns ipc:$ns/ipc --with-ns uts:$ns/uts --with-ns cgroup: \
		--mount type=bind,src=$dir/etc-hosts,dst=/etc/hosts,options=rbind "$@" localhost/small:1 $id
}
`

func TestThePodDriverKeepsTheContract(t *testing.T) {
	if startedInside(t, "docker", 1) {
		return
	}
	shell(t)(podScript + `pod 1; pod 2 --runc-binary /tmp/seat --annotation '` + workload.PodAnnotation + `={"seats":{"main":{}}}'`)
	old, next := strings.Repeat("1", 32), strings.Repeat("2", 32)
	s := workload.Spec{
		Name: "pod", Kind: workload.Adopt, Find: workload.Find{Container: "kube:" + old + ".main"}, FindVolumes: true, Pod: &workload.Pod{Next: next, First: true},
	}
	kube := supervisor.ManagerOf(workload.Kube).Runner
	source, err := kube.Inspect(t.Context(), old+".main")
	if err != nil {
		t.Fatal(err)
	}
	if idle, err := kube.Inspect(t.Context(), next+".main"); err != nil || idle.Pid != 0 {
		t.Fatalf("a placeholder counts as process %d: %v", idle.Pid, err)
	}

	t.Log("a pod cannot start until the last of its containers is rearmed")
	member, hosts := source, source.Pod.Dir+"/etc-hosts"
	member.Name, member.Home = "mate", source.Pod.Dir+"/drover/mate"
	rearm := func(c manager.Container) error { _, err := kube.Rearm(t.Context(), c.Home); return err }
	for i, step := range []struct {
		do      func(manager.Container) error
		on      manager.Container
		blocked bool
	}{{kube.BlockStarts, source, true}, {kube.BlockStarts, member, true}, {rearm, source, true}, {rearm, source, true}, {rearm, member, false}, {kube.BlockStarts, source, true}} {
		if err := step.do(step.on); err != nil || (os.WriteFile(hosts, nil, 0o644) != nil) != step.blocked {
			t.Fatalf("step %d: %v", i, err)
		}
	}

	drivertest.Run(t, Driver(s), s)

	t.Log("neither a source that has moved nor a replacement that was given up can be rearmed")
	home := fmt.Sprintf("/var/lib/kubelet/pods/%s/drover", next)
	if err := errors.Join(rearm(source), rearm(manager.Container{Home: home + "/main"})); err != nil || os.WriteFile(hosts, nil, 0o644) == nil || files.Exists(home+"/arrived") {
		t.Errorf("one of them can start: %v", err)
	}
}
