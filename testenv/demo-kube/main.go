// Command demo-kube shows an unchanged `kubectl drain` that moves PostgreSQL live, with its volume, on test hosts with a real
// control plane and three kubelets. It needs root, takes a few minutes and removes everything that it created.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"drover/testenv/built"
	"drover/testenv/host"
	"drover/testenv/kubelab"
	"drover/testenv/rootfs"
)

// volumesPerNode leaves enough for many moves in a cluster that is kept.
const volumesPerNode = 20

type demo struct {
	out         *narrator
	name        string
	keep, empty bool
	options     kubelab.Options
}

func main() {
	d := demo{out: newNarrator(os.Stdout)}
	d.options = kubelab.Options{Nodes: []string{"alpha", "beta", "gamma"}, Log: d.out, Progress: d.out.step}
	flag.BoolVar(&d.keep, "keep", false, "keep the cluster until ctrl-C")
	flag.BoolVar(&d.empty, "empty", false, "only start the cluster, and keep it")
	flag.BoolVar(&d.options.CSI, "csi", false, "give the database a volume of a CSI plugin")
	flag.StringVar(&d.name, "name", "kube", "the name of the bed")
	flag.StringVar(&d.options.Drover, "drover", "", "the path of drover (default: build it)")
	flag.StringVar(&d.options.Controller, "drover-kube", "", "the path of drover-kube (default: build it)")
	flag.Parse()
	if err := d.run(); err != nil {
		fmt.Fprintf(os.Stderr, "\ndemo-kube: %v\n", err)
		os.Exit(1)
	}
}

func (d *demo) run() (err error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	go d.out.remind(ctx)
	fmt.Fprintln(d.out, "== A control plane on ceres, the nodes alpha, beta and gamma, and drover-kube")
	d.out.step("get Debian's packages for the hosts; only the first run downloads them")
	if _, err := rootfs.Build(ctx, d.out); err != nil {
		return err
	}
	bed, err := host.NewBedAlone(ctx, d.name)
	if err != nil {
		return err
	}
	defer func() {
		if (d.keep || d.empty) && ctx.Err() == nil {
			if d.out.waitsFor(""); err != nil {
				fmt.Fprintln(d.out, err)
			}
			fmt.Fprintf(d.out, "\nThe cluster stays until ctrl-C. Enter it with: go run ./testenv/testbed exec %s ceres bash\n", d.name)
			<-ctx.Done()
		}
		d.out.step("remove the hosts")
		err = errors.Join(err, bed.Close())
	}()
	l, err := d.start(ctx, bed)
	if err != nil || d.empty {
		return err
	}
	class := kubelab.LocalClass
	if d.options.CSI {
		class = kubelab.CSIClass
	}
	return show{d.out, l}.run(ctx, class)
}

func (d *demo) start(ctx context.Context, bed *host.Bed) (l *kubelab.Lab, err error) {
	d.out.step("get containerd and the CNI plugins")
	if _, err := rootfs.Layers(ctx, d.out, rootfs.Kube); err != nil {
		return nil, err
	}
	if d.options.Drover == "" {
		d.out.step("build drover")
		if d.options.Drover, err = built.Program(ctx, built.Drover); err != nil {
			return nil, err
		}
	}
	if l, err = kubelab.New(ctx, bed, d.options); err != nil {
		return nil, err
	}
	d.out.step("give each node empty local volumes")
	if err := l.LocalVolumes(ctx, volumesPerNode); err != nil {
		return nil, err
	}
	d.out.step("install drover-kube, and wait for its pods")
	return l, l.Install(ctx, "")
}
