package kubelab

import (
	"context"
	_ "embed"
	"errors"
	"io"
	"os"
	"strings"

	"drover/testenv/cluster"
	"drover/testenv/host"
	"drover/testenv/rootfs"
)

//go:embed control.sh
var controlScript string

// ControlPlane starts a control plane alone on a host, for a Lab in a virtual machine, and returns that Lab's Options.Outside.
// nodes are its nodes in their order, each as NAME=ADDRESS.
func ControlPlane(ctx context.Context, log io.Writer, h *host.Host, nodes ...string) ([]byte, error) {
	programs, err := rootfs.Kubernetes(ctx, log)
	if err != nil {
		return nil, err
	}
	l := &Lab{Control: &cluster.Member{Host: h}, Daemons: map[string]*host.Daemon{}, programs: programs, distant: true}
	config, err := l.prepareControlPlane(ctx, nodes)
	if err != nil {
		return nil, err
	}
	return config, l.startControlPlane(ctx)
}

// prepareControlPlane installs its programs and keys, and returns an admin's configuration. Each node is NAME=ADDRESS.
func (l *Lab) prepareControlPlane(ctx context.Context, nodes []string) ([]byte, error) {
	if err := l.give(l.Control, "etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubectl", "coredns", "helm"); err != nil {
		return nil, err
	}
	if _, err := l.Control.Run(ctx, append([]string{"sh", "-ec", controlScript, "control", Address(l.Control)}, nodes...)...); err != nil {
		return nil, err
	}
	return os.ReadFile(l.Control.Path(adminConfig))
}

func (l *Lab) startControlPlane(ctx context.Context) error {
	if err := errors.Join(l.Start(ctx, "etcd"), l.Start(ctx, "kube-apiserver")); err != nil {
		return err
	}
	listens := ": </dev/tcp/" + Address(l.Control) + "/6443" // far cheaper than kubectl
	if err := l.Await(ctx, listens+"; kubectl get --raw /readyz; kubectl apply --server-side --validate=false -f /etc/kube/objects.yaml"); err != nil {
		return err
	}
	return errors.Join(l.Start(ctx, "kube-controller-manager"), l.Start(ctx, "kube-scheduler"), l.Start(ctx, "coredns"))
}

// Start starts a daemon of the control plane, which must not be running.
func (l *Lab) Start(ctx context.Context, program string) (err error) {
	const client = " --kubeconfig " + adminConfig + " --leader-elect=false --secure-port 0"
	own, patience := Address(l.Control), ""
	if l.distant { // the clock of a busy virtual machine is slow, and so are its kubelets' heartbeats
		patience = " --node-monitor-grace-period 1h --node-startup-grace-period 1h"
	}
	args := map[string]string{
		"etcd": "--data-dir /run/etcd --unsafe-no-fsync --log-level error --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379" +
			" --listen-peer-urls http://127.0.0.1:2380",
		"kube-apiserver": "--etcd-servers http://127.0.0.1:2379 --advertise-address " + own + " --service-cluster-ip-range 10.96.0.0/16 --authorization-mode Node,RBAC" +
			" --tls-cert-file /etc/kube/tls.crt --tls-private-key-file /etc/kube/tls.key --token-auth-file /etc/kube/tokens.csv --service-account-issuer https://" + own +
			" --service-account-key-file /etc/kube/tls.key --service-account-signing-key-file /etc/kube/tls.key --kubelet-preferred-address-types InternalIP" +
			" --enable-aggregator-routing --allow-privileged --enable-admission-plugins NodeRestriction",
		"kube-controller-manager": "--service-account-private-key-file /etc/kube/tls.key --root-ca-file /etc/kube/tls.crt --use-service-account-credentials" +
			" --kube-api-burst 200" + patience + client, // at its start it makes an account and a token for each controller
		"kube-scheduler": client,
		"coredns":        "-conf /etc/kube/Corefile",
	}[program]
	l.Daemons[program], err = l.Control.Start(ctx, program, append([]string{bin + program}, strings.Fields(args)...), "GOGC=300")
	return err
}
