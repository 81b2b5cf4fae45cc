package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"drover/testenv/host"
	"drover/testenv/kubelab"
	"drover/testenv/release"
)

// pod keeps what the nodes and the API server have while a pod moves.
func (k *keeper) pod(ctx context.Context) (err error) {
	controller, err := release.Build(ctx, k.commit, "cmd/drover-kube")
	if err != nil {
		return err
	}
	bed, err := host.NewBed(ctx, "keep")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, bed.Close()) }()
	o := kubelab.Options{Drover: k.drover, Controller: controller, Role: "operator", Nodes: []string{"alpha", "beta"}, Log: os.Stderr}
	l, err := kubelab.New(ctx, bed, o)
	if err != nil {
		return err
	}
	k.Cluster = l.Cluster
	if err := l.Install(ctx, ""); err != nil {
		return err
	}
	_, err = l.Shell(ctx, `kubectl cordon beta
		kubectl create deployment talker --image `+kubelab.Image+` --dry-run=client -o json \
			-- perl -e '$| = 1; while (print 1, $/) { select undef, undef, undef, 0.02 }' |
			kubectl patch --local -f - -o json -p '{"spec": {"template": {"metadata": {"labels": {"drover.dev/live": "true"}}}}}' | kubectl apply -f -
		kubectl rollout status deployment/talker --timeout 3m; kubectl uncordon beta`)
	if err != nil {
		return err
	}
	const pods = "/var/lib/kubelet/pods/*/"
	source, target := l.Workers[0], l.Workers[1]
	contents, err := k.catch(func() error {
		_, err := l.Shell(ctx, `pod=$(kubectl get pods -o name); kubectl get pods --watch -o json >pods.json 2>&1 & trap "kill $!" EXIT
			kubectl drover migrate ${pod#pod/}`)
		return err
	}, fleeting{target, runDir + "/images/*/drover-pod.img"}, fleeting{source, workerDir + "/workloads/*/record.json"},
		fleeting{source, pods + "etc-hosts/*.barred"}, fleeting{source, pods + "drover/*/*"}, fleeting{target, pods + "drover/*/*"})
	if err != nil {
		return err
	}
	contents["pods.json"] = filepath.Join(l.Control.Path("/root"), "pods.json")
	if err := k.pack("pod", contents); err != nil || !k.fourth() {
		return err
	}
	return k.claim(ctx, l)
}
