package kubelab

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"drover/testenv/cluster"
)

//go:embed node.sh
var nodeScript string

// prepareNode gives a worker all that a node has, and starts only containerd. config is an admin's.
func (l *Lab) prepareNode(ctx context.Context, worker int, config []byte) error {
	m := l.Workers[worker]
	if err := errors.Join(m.Install(l.with.Controller, bin+"drover-kube"), l.give(m, "kubelet", "kube-proxy"), writeFile(m, "/etc/kube/config", config)); err != nil {
		return err
	}
	argv := []string{"env", "GUEST=" + strconv.FormatBool(l.with.Outside != nil), "sh", "-ec", nodeScript, "node", strconv.Itoa(worker + 1)}
	for _, node := range l.Workers {
		argv = append(argv, Address(node))
	}
	_, err := m.Run(ctx, argv...)
	return err
}

// startNodes starts the units of prepared nodes, also at later boots, and returns when the nodes can take pods.
func (l *Lab) startNodes(ctx context.Context, nodes ...*cluster.Member) error {
	const units = "kubelet kube-proxy"
	names := ""
	for _, m := range nodes {
		if _, err := m.Run(ctx, "sh", "-ec", "systemctl add-wants --quiet --no-reload multi-user.target $0; systemctl start $0", units); err != nil {
			return err
		}
		names += " node/" + m.Name
	}
	return l.Await(ctx, "kubectl wait --for create serviceaccount/default"+names+"; kubectl wait --for condition=Ready"+names)
}

// Join makes a node of one of Options.Late, with drover's runtime, and returns when it is ready. It may be repeated.
func (l *Lab) Join(ctx context.Context, name string) error {
	i := slices.Index(l.with.Late, name)
	if i < 0 {
		return fmt.Errorf("%s is none of the late nodes %v", name, l.with.Late)
	}
	m := l.Workers[len(l.with.Nodes)+i]
	if _, err := m.Run(ctx, "drover-kube", "node"); err != nil {
		return err
	}
	return l.startNodes(ctx, m)
}
