package main

import (
	"context"
	"fmt"
	"time"

	"drover/testenv/kubelab"
)

// show is the part of the demo that drains the database's node.
type show struct {
	out *narrator
	lab *kubelab.Lab
}

const (
	listPods   = "kubectl get pods -o custom-columns=POD:metadata.name,NODE:spec.nodeName,RESTARTS:status.containerStatuses[0].restartCount"
	listClaims = "kubectl get pvc -o custom-columns=CLAIM:metadata.name,MODE:spec.accessModes[0],VOLUME:spec.volumeName"
	askServer  = "kubectl exec db-0 -- psql -c 'select pg_postmaster_start_time() as running_since, count(*) as rows from numbers'"

	aboutRetries = `
== Drain alpha
   kubectl will print "error when evicting ... (will retry after 5s)" several times. That is normal: drover answers each
   eviction with "not yet" while the pod moves, as a disruption budget would, and kubectl asks again until the pod has left.
   The pod moves twice, because it can get its name and its claim's name back only when the old pod is gone.
   Lines with "drover:" are the events of: kubectl get events --watch --field-selector source=drover
`
)

func (s show) run(ctx context.Context, class string) error {
	fmt.Fprintln(s.out, "\n== PostgreSQL on alpha: a StatefulSet with a ReadWriteOnce claim of the class", class)
	s.out.step("wait until the database is initialised and ready")
	if _, err := s.lab.Shell(ctx, "kubectl cordon beta gamma; kubectl apply -f - <<'END'\n"+kubelab.Database(class)+
		"END\nkubectl rollout status statefulset/db --timeout 5m; kubectl uncordon beta gamma"); err != nil {
		return err
	}
	s.out.step("start a client that inserts rows through the Service")
	w, err := kubelab.StartWriter(ctx, s.lab.Workers[1].Host)
	if err != nil {
		return err
	}
	defer w.Stop()
	if err := s.commands(ctx, listPods, listClaims, askServer, "kubectl drover doctor db-0"); err != nil {
		return err
	}
	if err := s.drain(ctx); err != nil {
		return err
	}
	if err := s.commands(ctx, listPods, listClaims, askServer); err != nil {
		return err
	}
	s.out.step("look for each acknowledged row")
	if err := w.Check(ctx); err != nil {
		return err
	}
	seen := w.Written()
	fmt.Fprintf(s.out, "\n== PostgreSQL has never restarted, and has all %d acknowledged rows. Its client connected %d times, and waited %s at most.\n",
		seen.Rows, seen.Connections, seen.LongestWait.Round(10*time.Millisecond))
	return nil
}

// drain drains alpha, and shows drover's events until the move is over.
func (s show) drain(ctx context.Context) error {
	fmt.Fprint(s.out, aboutRetries)
	watching, stop := context.WithCancel(ctx)
	defer stop()
	events := s.lab.Control.Command(watching, "kubectl", "get", "events", "--watch", "--field-selector", "source=drover",
		"-o", `go-template={{printf "   drover: %s: %s\n" .involvedObject.name .message}}`)
	events.Stdout, events.WaitDelay = s.out, time.Second
	if err := events.Start(); err != nil {
		return err
	}
	defer func() {
		stop()
		_ = events.Wait() // it is killed
	}()
	if err := s.commands(ctx, "kubectl drain alpha --ignore-daemonsets --timeout 10m"); err != nil {
		return err
	}
	s.out.step("alpha is empty; check that the move is over")
	return s.lab.Await(ctx, `kubectl wait --for delete pods -l drover.dev/role --timeout 5s
		[ "$(kubectl get pods -o name -l '!drover.dev/role')" = pod/db-0 ]; kubectl wait --for condition=Ready pod/db-0`)
}

// commands prints and runs each command on the control plane's host.
func (s show) commands(ctx context.Context, commands ...string) error {
	for _, command := range commands {
		fmt.Fprintf(s.out, "\n$ %s\n", command)
		s.out.waitsFor(command)
		cmd := s.lab.Control.Command(ctx, "bash", "-ec", command)
		cmd.Stdout, cmd.Stderr = s.out, s.out
		if err := cmd.Run(); err != nil {
			return fmt.Errorf("%s: %w", command, err)
		}
	}
	return nil
}
