package kubelab

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"drover/internal/wait"
	"drover/testenv/built"
	"drover/testenv/cluster"
	"drover/testenv/host"
	"drover/testenv/rootfs"
)

// Image is on every node. It has sh, perl, redis and PostgreSQL, whose user is 999.
const Image = "localhost/lab:1"

// Lab is both clusters. They end with their bed.
type Lab struct {
	*cluster.Cluster
	Control *cluster.Member
	// Daemons are those of the control plane, by their programs.
	Daemons map[string]*host.Daemon

	with     Options
	programs string       // the directory of rootfs.Kubernetes
	distant  bool         // the nodes are in a virtual machine, and this is only their control plane
	volumes  atomic.Int64 // counts the local volumes
}

const (
	bin         = "/usr/local/bin/"
	adminConfig = "/root/.kube/config"
)

// Options say what a Lab consists of.
type Options struct {
	Drover     string // the program's path
	Controller string // the path of drover-kube; "" builds it from this source
	Role       string // of drover-kube's key; "" is pods, which 0.3.0 lacks
	Nodes      []string
	Late       []string  // further workers of drover, which Kubernetes knows only after Lab.Join
	CSI        bool      // adds CSIClass
	With       []string  // further extras of the nodes; rootfs.NewerDocker brings containerd 2
	Log        io.Writer // gets what is built on first use

	// Outside is for a Lab in a virtual machine: what ControlPlane has returned outside it. Such a Lab has cgroups for QoS
	// classes and enforces limits. Its Image has only sh and perl.
	Outside []byte

	Progress func(step string) // called before each step of New; may be nil
}

// Cluster returns the options of the drover cluster below a Lab.
func (with Options) Cluster() cluster.Options {
	o := cluster.Options{
		Drover: with.Drover, Coordinators: []string{"ceres"}, Workers: slices.Concat(with.Nodes, with.Late), Systemd: true,
		WithOn: map[string][]string{}, Progress: with.Progress,
	}
	for _, name := range o.Workers {
		o.WithOn[name] = append([]string{rootfs.Kube}, with.With...)
	}
	return o
}

func (with Options) progress(step string) {
	if with.Progress != nil {
		with.Progress(step)
	}
}

// New starts both clusters, and returns when the nodes are ready.
func New(ctx context.Context, bed *host.Bed, with Options) (*Lab, error) {
	with.progress("get the programs of Kubernetes")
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
	programs, err := rootfs.Kubernetes(ctx, with.Log)
	if err == nil && with.Controller == "" {
		with.progress("build drover-kube")
		with.Controller, err = built.Program(ctx, "./cmd/drover-kube")
	}
	if err != nil {
		return nil, err
	}
	l := &Lab{Cluster: c, Control: c.Coordinators[0], Daemons: map[string]*host.Daemon{}, with: with, programs: programs}
	with.progress("start the control plane, and give each node containerd and an image")
	config, err := l.prepareAdmin(ctx)
	if err != nil {
		return nil, err
	}
	var all errgroup.Group
	if with.Outside == nil {
		all.Go(func() error { return l.startControlPlane(ctx) })
	}
	for i := range l.Workers {
		all.Go(func() error { return l.prepareNode(ctx, i, config) })
	}
	if err := all.Wait(); err != nil {
		return nil, err
	}
	if with.CSI {
		with.progress("install a CSI plugin")
		if err := l.prepareCSI(ctx); err != nil {
			return nil, err
		}
	}
	with.progress("start the kubelets, and wait until the nodes are ready")
	return l, l.startNodes(ctx, l.Workers[:len(with.Nodes)]...)
}

// prepareAdmin gives the control host kubectl, drover's plugin and an admin's configuration, which it returns.
func (l *Lab) prepareAdmin(ctx context.Context) ([]byte, error) {
	if err := errors.Join(l.Control.Install(l.with.Controller, bin+"drover-kube"), os.Symlink("drover-kube", l.Control.Path(bin+"kubectl-drover"))); err != nil {
		return nil, err
	}
	if config := l.with.Outside; config != nil {
		for i, m := range l.Workers { // drover's coordinator answers pods
			if _, err := l.Control.Run(ctx, "ip", "route", "replace", fmt.Sprintf("10.244.%d.0/24", i+1), "via", Address(m)); err != nil {
				return nil, err
			}
		}
		return config, errors.Join(l.give(l.Control, "kubectl"), writeFile(l.Control, adminConfig, config))
	}
	var nodes []string
	for _, m := range l.Workers {
		nodes = append(nodes, m.Name+"="+Address(m))
	}
	return l.prepareControlPlane(ctx, nodes)
}

// give installs programs of rootfs.Kubernetes on a host.
func (l *Lab) give(m *cluster.Member, names ...string) (err error) {
	for _, name := range names {
		err = errors.Join(err, m.Install(filepath.Join(l.programs, name), bin+name))
	}
	return err
}

func writeFile(m *cluster.Member, path string, content []byte) error {
	return errors.Join(os.MkdirAll(m.Path(filepath.Dir(path)), 0o755), os.WriteFile(m.Path(path), content, 0o600))
}

// Address returns that of a host.
func Address(m *cluster.Member) string {
	address, _, _ := strings.Cut(m.Options.Address, "/")
	return address
}

// Apply applies objects in YAML.
func (l *Lab) Apply(ctx context.Context, objects string) error {
	cmd := l.Control.Command(ctx, "kubectl", "apply", "--server-side", "--validate=false", "-f", "-")
	cmd.Stdin = strings.NewReader(objects)
	if said, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("kubectl apply: %w: %s", err, bytes.TrimSpace(said))
	}
	return nil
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
	if _, err := l.Shell(ctx, `[ -e kube.key ] || ssh-keygen -q -t ed25519 -N '' -f kube.key
		drover operator set kube --role `+cmp.Or(l.with.Role, "pods")+` --key kube.key.pub
		drover-kube manifest --key kube.key `+flags+` | kubectl apply -f -`); err != nil {
		return err
	}
	return l.Await(ctx, "kubectl -n drover-system rollout status daemonset/drover-kube --timeout 10s")
}
