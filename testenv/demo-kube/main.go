// Command demo-kube shows an unchanged `kubectl drain` that moves pods live, on test hosts with a real control plane and two
// kubelets. It needs root, takes about two minutes and removes everything that it created.
package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"drover/internal/wait"
	"drover/testenv/built"
	"drover/testenv/host"
	"drover/testenv/kubelab"
)

const objects = `
apiVersion: apps/v1
kind: Deployment
metadata: {name: cache}
spec:
  selector: {matchLabels: {app: cache}}
  template:
    metadata: {labels: {app: cache, drover.dev/live: "true", drover.dev/connections: keep}}
    spec:
      containers:
        - {name: redis, image: ` + kubelab.Image + `, command: [redis-server, --protected-mode, "no", --save, ""], livenessProbe: {tcpSocket: {port: 6379}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db, drover.dev/live: "true"}}
    spec:
      containers:
        - {name: redis, image: ` + kubelab.Image + `, command: [redis-server, --protected-mode, "no", --save, ""]}
---
apiVersion: v1
kind: Service
metadata: {name: cache}
spec: {clusterIP: 10.96.0.50, selector: {app: cache}, ports: [{port: 6379}]}
`

func main() {
	keep := flag.Bool("keep", false, "keep the cluster until ctrl-C")
	flag.Parse()
	if err := run(*keep); err != nil {
		fmt.Fprintf(os.Stderr, "\ndemo-kube: %v\n", err)
		os.Exit(1)
	}
}

func run(keep bool) (err error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	fmt.Println("== A control plane on ceres, the nodes alpha and beta, and drover-kube")
	bed, err := host.NewBedAlone(ctx, "kube")
	if err != nil {
		return err
	}
	defer func() {
		if keep && ctx.Err() == nil {
			if err != nil {
				fmt.Println(err)
			}
			fmt.Println("\nThe cluster stays until ctrl-C. Enter it with: go run ./testenv/testbed exec kube ceres bash")
			<-ctx.Done()
		}
		err = errors.Join(err, bed.Close())
	}()
	drover, err := built.Program(ctx, built.Drover)
	if err != nil {
		return err
	}
	l, err := kubelab.New(ctx, bed, kubelab.Options{Drover: drover, Nodes: []string{"alpha", "beta"}, Log: os.Stderr})
	if err == nil {
		err = l.Install(ctx, "")
	}
	if err != nil {
		return err
	}
	fmt.Println("\n== Two redis servers on alpha that have their data only in memory")
	if _, err := l.Shell(ctx, "kubectl cordon beta; kubectl apply -f - <<'END'"+objects+"END\nkubectl rollout status deployment/cache; kubectl rollout status statefulset/db; kubectl uncordon beta"); err != nil {
		return err
	}
	return drain(ctx, l)
}

func drain(ctx context.Context, l *kubelab.Lab) error {
	show := func(scripts ...string) error {
		for _, script := range scripts {
			fmt.Printf("\n$ %s\n", script)
			cmd := l.Control.Command(ctx, "bash", "-ec", "export HOME=/root; "+script)
			if cmd.Stdout, cmd.Stderr = os.Stdout, os.Stdout; cmd.Run() != nil {
				return errors.New("that command has failed")
			}
		}
		return nil
	}
	const list = "kubectl get pods -o custom-columns=NAME:metadata.name,NODE:spec.nodeName,IP:status.podIP,RESTARTS:status.containerStatuses[0].restartCount"
	if err := show(list, "kubectl exec db-0 -- redis-cli set word swordfish", "kubectl drover doctor db-0"); err != nil {
		return err
	}
	counting, stop := context.WithCancel(ctx)
	defer stop()
	counted := make(chan error, 1)
	go func() { counted <- count(counting, l) }()
	err := show("kubectl drain alpha --ignore-daemonsets", "kubectl wait --for condition=Ready pod/db-0", list, "kubectl exec db-0 -- redis-cli get word",
		"kubectl get events --field-selector source=drover --sort-by lastTimestamp -o custom-columns=POD:involvedObject.name,MESSAGE:message")
	stop()
	return errors.Join(err, <-counted)
}

// count has a client on beta count through the Service, on one connection, until ctx ends.
func count(ctx context.Context, l *kubelab.Lab) error {
	conn, err := l.Workers[1].Dial(ctx, "tcp", "10.96.0.50:6379")
	if err != nil {
		return err
	}
	defer conn.Close()
	n, longest := 0, time.Duration(0)
	for in := bufio.NewReader(conn); wait.Sleep(ctx, 10*time.Millisecond); n++ {
		began := time.Now()
		_, err := fmt.Fprint(conn, "INCR n\r\n")
		if err := errors.Join(err, conn.SetReadDeadline(began.Add(time.Minute))); err != nil {
			return err
		}
		if line, err := in.ReadString('\n'); strings.TrimSpace(line) != ":"+strconv.Itoa(n+1) {
			return fmt.Errorf("after %d the client has got %q: %w", n, line, errors.Join(err, errors.New("that is wrong")))
		}
		longest = max(longest, time.Since(began))
	}
	fmt.Printf("\n== A client of cache has counted to %d on one connection, and waited %s at most\n", n, longest.Round(time.Millisecond))
	return nil
}
