// Package kubelab runs Kubernetes on a cluster of test hosts: a control plane beside drover's coordinator, and a kubelet with
// containerd and kube-proxy beside each worker. Pods are routed plainly. It has no DNS, no CSI driver, and one token for all.
//
// Start with New, and then Install.
package kubelab

import (
	"bytes"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"drover/internal/wait"
	"drover/testenv/built"
	"drover/testenv/cluster"
	"drover/testenv/host"
	"drover/testenv/rootfs"
)

var (
	//go:embed control.sh
	controlScript string
	//go:embed node.sh
	nodeScript string
)

// Image is on every node. It has sh, perl, redis and PostgreSQL, whose user is 999.
const Image = "localhost/lab:1"

// Lab is both clusters. They end with their bed.
type Lab struct {
	*cluster.Cluster
	Control *cluster.Member
	// Daemons are those of the control plane, by their programs.
	Daemons map[string]*host.Daemon
}

const bin = "/usr/local/bin/"

// Options say what a Lab consists of.
type Options struct {
	Drover     string // the program's path
	Controller string // the path of drover-kube; "" builds it from this source
	Nodes      []string
	With       []string  // further extras of the nodes; rootfs.NewerDocker brings containerd 2
	Log        io.Writer // gets what is built on first use
}

// Cluster returns the options of the drover cluster below a Lab.
func (with Options) Cluster() cluster.Options {
	o := cluster.Options{Drover: with.Drover, Coordinators: []string{"ceres"}, Workers: with.Nodes, Systemd: true, WithOn: map[string][]string{}}
	for _, name := range with.Nodes {
		o.WithOn[name] = append([]string{rootfs.Kube}, with.With...)
	}
	return o
}

// New starts both clusters, and returns when the nodes are ready.
func New(ctx context.Context, bed *host.Bed, with Options) (*Lab, error) {
	if _, err := rootfs.Kubernetes(ctx, with.Log); err != nil { // first, because micromamba may be missing
		return nil, err
	}
	c, err := cluster.New(ctx, bed, with.Cluster())
	if err != nil {
		return nil, err
	}
	return On(ctx, c, with)
}

// On is like New, for a drover cluster that was started with Options.Cluster.
func On(ctx context.Context, c *cluster.Cluster, with Options) (*Lab, error) {
	programs, missing := rootfs.Kubernetes(ctx, with.Log)
	own, err := with.Controller, error(nil)
	if own == "" {
		own, err = built.Program(ctx, "./cmd/drover-kube")
	}
	if err := errors.Join(missing, err); err != nil {
		return nil, err
	}
	l := &Lab{Cluster: c, Control: c.Coordinators[0], Daemons: map[string]*host.Daemon{}}
	give := func(m *cluster.Member, names ...string) error {
		err := m.Install(own, bin+"drover-kube")
		for _, name := range names {
			err = errors.Join(err, m.Install(filepath.Join(programs, name), bin+name))
		}
		return err
	}
	var addresses []string
	for _, m := range c.Workers {
		addresses, err = append(addresses, Address(m)), errors.Join(err, give(m, "kubelet", "kube-proxy"))
	}
	if err := errors.Join(err, give(l.Control, "etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubectl", "coredns", "helm")); err != nil {
		return nil, err
	}
	if _, err := l.Control.Run(ctx, append([]string{"sh", "-ec", controlScript, "control", Address(l.Control)}, addresses...)...); err != nil {
		return nil, err
	}
	if err := l.start(ctx, addresses); err != nil {
		return nil, err
	}
	return l, l.Await(ctx, "kubectl wait --for condition=Ready node/"+strings.Join(with.Nodes, " node/")+"; kubectl get serviceaccount default")
}

// Address returns that of a host.
func Address(m *cluster.Member) string {
	address, _, _ := strings.Cut(m.Options.Address, "/")
	return address
}

// start starts all daemons. addresses are those of the nodes.
func (l *Lab) start(ctx context.Context, addresses []string) error {
	config, err := os.ReadFile(l.Control.Path("/root/.kube/config"))
	if err := errors.Join(err, l.Start(ctx, "etcd"), l.Start(ctx, "kube-apiserver")); err != nil {
		return err
	}
	var nodes errgroup.Group
	for i, m := range l.Workers {
		nodes.Go(func() error {
			if err := errors.Join(os.MkdirAll(m.Path("/etc/kube"), 0o755), os.WriteFile(m.Path("/etc/kube/config"), config, 0o600)); err != nil {
				return err
			}
			_, err := m.Run(ctx, append([]string{"sh", "-ec", nodeScript, "node", strconv.Itoa(i + 1)}, addresses...)...)
			return err
		})
	}
	if err := errors.Join(nodes.Wait(), l.Await(ctx, "kubectl get --raw /readyz")); err != nil {
		return err
	}
	for _, m := range l.Workers {
		if _, err := m.Run(ctx, "systemctl", "start", "kubelet", "kube-proxy"); err != nil {
			return err
		}
	}
	return errors.Join(l.Start(ctx, "kube-controller-manager"), l.Start(ctx, "kube-scheduler"))
}

// Start starts a daemon of the control plane, which must not be running.
func (l *Lab) Start(ctx context.Context, program string) (err error) {
	const client = " --kubeconfig /root/.kube/config --leader-elect=false --secure-port 0"
	own := Address(l.Control)
	args := map[string]string{
		"etcd": "--data-dir /run/etcd --unsafe-no-fsync --log-level error --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379" +
			" --listen-peer-urls http://127.0.0.1:2380",
		"kube-apiserver": "--etcd-servers http://127.0.0.1:2379 --advertise-address " + own + " --service-cluster-ip-range 10.96.0.0/16 --authorization-mode RBAC" +
			" --tls-cert-file /etc/kube/tls.crt --tls-private-key-file /etc/kube/tls.key --token-auth-file /etc/kube/tokens.csv --service-account-issuer https://" + own +
			" --service-account-key-file /etc/kube/tls.key --service-account-signing-key-file /etc/kube/tls.key --kubelet-preferred-address-types InternalIP" +
			" --enable-aggregator-routing --allow-privileged",
		"kube-controller-manager": "--service-account-private-key-file /etc/kube/tls.key --root-ca-file /etc/kube/tls.crt" + client,
		"kube-scheduler":          client,
	}[program]
	l.Daemons[program], err = l.Control.Start(ctx, program, append([]string{bin + program}, strings.Fields(args)...))
	return err
}

// Shell runs a script on the control plane's host until a command fails, and returns what it says without space around it.
func (l *Lab) Shell(ctx context.Context, script string) (string, error) {
	said, err := l.Control.Command(ctx, "bash", "-ec", "cd /root; export HOME=/root; "+script).CombinedOutput()
	if said = bytes.TrimSpace(said); err != nil {
		err = fmt.Errorf("%s: %w: %s", script, err, said)
	}
	return string(said), err
}

// Await repeats a script until it succeeds.
func (l *Lab) Await(ctx context.Context, script string) (err error) {
	const patience = 3 * time.Minute
	until, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	wait.Until(until, 500*time.Millisecond, func() bool {
		_, err = l.Shell(ctx, script)
		return err == nil
	})
	return err
}

// Install installs drover-kube as its manual says, with more flags for its manifest, and returns once it answers evictions.
func (l *Lab) Install(ctx context.Context, flags string) error {
	for _, m := range l.Workers {
		if _, err := m.Run(ctx, "drover-kube", "node"); err != nil {
			return err
		}
	}
	if _, err := l.Shell(ctx, `[ -e kube.key ] || ssh-keygen -q -t ed25519 -N '' -f kube.key; drover operator set kube --role pods --key kube.key.pub
		drover-kube manifest --key kube.key `+flags+` | kubectl apply -f -`); err != nil {
		return err
	}
	return l.Await(ctx, "kubectl -n drover-system rollout status daemonset/drover-kube --timeout 10s")
}
