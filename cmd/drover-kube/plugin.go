package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	core "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/client-go/tools/clientcmd"

	"drover/cmd/drover-kube/internal/controller"
	"drover/cmd/drover-kube/internal/pods"
	"drover/internal/errs"
	"drover/internal/wait"
	workerapi "drover/worker/api"
)

// The plugin asks the controller by marking the pod, so its user needs no key of drover's: only to get, list and patch pods,
// and to list events.

const (
	pollEvery     = 250 * time.Millisecond
	answersWithin = 4 * time.Minute
)

// asker is one command about a pod.
type asker struct {
	*cobra.Command
	rules     *clientcmd.ClientConfigLoadingRules
	overrides clientcmd.ConfigOverrides
	to        string
	json      bool

	kube controller.KubeClient
	pod  *core.Pod
}

// podCommand returns a command that marks a pod with a role, and then calls follow.
func podCommand(cmd *cobra.Command, role pods.Role, follow func(*asker, context.Context) error) *cobra.Command {
	a := &asker{Command: cmd, rules: clientcmd.NewDefaultClientConfigLoadingRules()}
	f := cmd.Flags()
	f.StringVar(&a.rules.ExplicitPath, "kubeconfig", "", "kubectl's configuration")
	f.StringVar(&a.overrides.CurrentContext, "context", "", "the context in it")
	f.StringVarP(&a.overrides.Context.Namespace, "namespace", "n", "", "the pod's namespace")
	f.StringVar(&a.to, "to", "", "the node (default: any)")
	f.BoolVar(&a.json, "json", false, "print the result as JSON")
	cmd.Args, cmd.RunE = cobra.ExactArgs(1), func(cmd *cobra.Command, args []string) error {
		if err := a.connect(cmd.Context(), args[0]); err != nil {
			return err
		}
		if err := a.mark(cmd.Context(), role); err != nil {
			return err
		}
		return follow(a, cmd.Context())
	}
	return cmd
}

func (a *asker) connect(ctx context.Context, name string) error {
	loaded := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(a.rules, &a.overrides)
	cfg, err := loaded.ClientConfig()
	if err == nil {
		a.kube, err = controller.NewKubeClient(cfg)
	}
	if err != nil {
		return errs.New(errs.Invalid, "read kubectl's configuration: %w", err).WithNext("see `kubectl config get-contexts`, and --kubeconfig")
	}
	ns, _, _ := loaded.Namespace() // ClientConfig has read the same
	if name = strings.TrimPrefix(strings.TrimPrefix(name, "pod/"), "pods/"); len(validation.IsDNS1123Subdomain(name))+len(validation.IsDNS1123Label(ns)) > 0 {
		return errs.New(errs.Invalid, "%q names no pod in namespace %q", name, ns).WithNext("see `kubectl get pods --all-namespaces`")
	}
	switch a.pod, err = controller.FindObject[core.Pod](ctx, a.kube, controller.InNamespace(ns, "pods", name)); {
	case err != nil:
		return errs.New(errs.Unavailable, "read pod %s: %w", name, err)
	case a.pod == nil:
		return a.missing(ctx, ns, name)
	}
	if a.to != "" {
		if _, err := controller.GetObject[core.Node](ctx, a.kube, "/api/v1/nodes/"+a.to); apierrors.IsNotFound(err) {
			return errs.New(errs.NotFound, "there is no node %s", a.to).WithNext("see `kubectl get nodes`")
		}
	}
	if _, err := controller.GetObject[struct{}](ctx, a.kube, "/apis/coordination.k8s.io/v1/namespaces/drover-system/leases/drover-kube"); apierrors.IsNotFound(err) {
		return errs.New(errs.Unavailable, "drover-kube is not installed in this cluster").WithNext("see `drover-kube manifest --help`")
	}
	return nil
}

// missing returns the error for a pod that does not exist, perhaps because it is between two hops.
func (a *asker) missing(ctx context.Context, ns, name string) error {
	if marked, err := controller.GetObject[core.PodList](ctx, a.kube, controller.InNamespace(ns, "pods"), "labelSelector", pods.RoleLabel); err == nil {
		for _, p := range marked.Items {
			if p.Annotations[pods.ReservesNote] == name {
				return errs.New(errs.Conflict, "pod %s is moving, and is called %s meanwhile", name, p.Name).WithNext("see `kubectl -n %s describe pod %s`", ns, p.Name)
			}
		}
	}
	return errs.New(errs.NotFound, "namespace %s has no pod %s", ns, name).WithNext("see `kubectl get pods --all-namespaces`")
}

// mark gives the pod a role, unless it has that one.
func (a *asker) mark(ctx context.Context, role pods.Role) (err error) {
	for {
		switch has := pods.RoleOf(a.pod); {
		case has == role, a.to != "" && a.to == a.pod.Spec.NodeName && role == pods.Leaving:
			return nil
		case has != "" && has != pods.Examined:
			return errs.New(errs.Conflict, "pod %s is part of a move", a.pod.Name).WithNext("see `kubectl -n %s describe pod %s`", a.pod.Namespace, a.pod.Name)
		}
		notes := map[string]any{pods.MoveNote: pods.NewMove(a.pod, a.to, false, time.Now()), pods.FindingsNote: nil}
		if err = a.kube.Mark(ctx, a.pod, pods.Marks(role, notes)); !apierrors.IsConflict(err) {
			return errs.Wrap(err, "mark pod %s", a.pod.Name)
		}
		if a.pod, err = controller.GetObject[core.Pod](ctx, a.kube, controller.ObjectPath(a.pod)); err != nil {
			return err
		}
	}
}

func (a *asker) print(v any, text string) error {
	if a.json {
		return json.NewEncoder(a.OutOrStdout()).Encode(v)
	}
	_, err := fmt.Fprint(a.OutOrStdout(), text)
	return err
}

func doctorCommand() *cobra.Command {
	return podCommand(&cobra.Command{
		Use: "doctor POD", Short: "say whether a pod can move live, and what its clients would see",
		Long: "Examines the pod, its processes and one other node, and moves nothing. It does not ask the scheduler.",
	}, pods.Examined, (*asker).examine)
}

func (a *asker) examine(ctx context.Context) error {
	waiting, cancel := context.WithTimeout(ctx, answersWithin)
	defer cancel()
	answered := wait.Until(waiting, pollEvery, func() bool {
		now, err := controller.GetObject[core.Pod](waiting, a.kube, controller.ObjectPath(a.pod))
		a.pod = cmp.Or(now, a.pod)
		return apierrors.IsNotFound(err) || err == nil && pods.RoleOf(now) != pods.Examined
	})
	found, tidy := pods.Read[[]workerapi.Finding](a.pod, pods.FindingsNote), controller.Object{"annotations": controller.Object{pods.FindingsNote: nil}}
	if pods.RoleOf(a.pod) == pods.Examined {
		tidy = pods.Marks("", map[string]any{pods.MoveNote: nil})
	}
	_ = a.kube.Mark(context.WithoutCancel(ctx), a.pod, tidy) // what stays does no harm
	if !answered || len(found) == 0 {
		return errs.New(errs.Unavailable, "drover-kube has not examined pod %s", a.pod.Name).WithNext("see `kubectl -n drover-system get pods`")
	}
	var text strings.Builder
	for _, f := range found {
		word := map[bool]string{true: "WARNING", false: f.Verdict}[f.Verdict != workerapi.NoGo && f.Grade != ""]
		if fmt.Fprintf(&text, "%-8s %s: %s\n", word, f.Check, f.Detail); f.Mend != "" {
			fmt.Fprintf(&text, "         → %s\n", f.Mend)
		}
	}
	if err := a.print(found, text.String()); err != nil || !slices.ContainsFunc(found, func(f workerapi.Finding) bool { return f.Verdict == workerapi.NoGo }) {
		return err
	}
	return errs.New(errs.Refused, "pod %s cannot move live", a.pod.Name)
}

func migrateCommand() *cobra.Command {
	return podCommand(&cobra.Command{
		Use: "migrate POD", Short: "move a pod live to another node",
		Long: "Moves the pod with its memory and its files, and shows its events meanwhile. It needs no label.\n" +
			"A pod that cannot move stays as it is. Ctrl-C calls off a move that still waits.",
	}, pods.Leaving, (*asker).follow)
}

// moved is the result of migrate.
type moved struct {
	Pod    string      `json:"pod"`
	Node   string      `json:"node"`
	Pauses pods.Pauses `json:"pauses_ns"`
}

// follow shows the events of the pod and its replacements, until one of them has an outcome.
func (a *asker) follow(ctx context.Context) error {
	if pods.RoleOf(a.pod) == "" && a.to != "" && a.to == a.pod.Spec.NodeName {
		return a.print(moved{a.pod.Name, a.to, pods.Pauses{}}, fmt.Sprintf("pod %s is on %s already\n", a.pod.Name, a.to))
	}
	began, line, shown := pods.Read[pods.Outcome](a.pod, pods.OutcomeNote).At, map[types.UID]bool{a.pod.UID: true}, map[string]bool{}
	a.show(ctx, line, shown, false)
	for wait.Sleep(ctx, pollEvery) {
		list, err := controller.GetObject[core.PodList](ctx, a.kube, controller.InNamespace(a.pod.Namespace, "pods"))
		if err != nil {
			continue
		}
		var last *core.Pod
		moving := false
		for i, p := range list.Items {
			outcome := pods.Read[pods.Outcome](&p, pods.OutcomeNote)
			if line[pods.Read[pods.Arrival](&p, pods.ArrivalNote).Replaces] || outcome.Name == a.pod.Name && outcome.At.After(began) {
				line[p.UID] = true
			}
			if moving = moving || line[p.UID] && pods.RoleOf(&p) != "" && pods.RoleOf(&p) != pods.Left; line[p.UID] && pods.RoleOf(&p) == "" {
				last = &list.Items[i]
			}
		}
		if a.show(ctx, line, shown, !a.json); !moving {
			return a.conclude(last)
		}
	}
	return a.callOff(context.WithoutCancel(ctx))
}

// show prints the events that drover has added to some pods, and that were not seen yet.
func (a *asker) show(ctx context.Context, line map[types.UID]bool, seen map[string]bool, aloud bool) {
	events, err := controller.GetObject[core.EventList](ctx, a.kube, controller.InNamespace(a.pod.Namespace, "events"), "fieldSelector", "source=drover")
	if err != nil { // the move goes on without them
		return
	}
	for _, e := range events.Items {
		if line[e.InvolvedObject.UID] && !seen[e.Name] {
			if seen[e.Name] = true; aloud && e.Reason != "Moved" && e.Reason != "NotMoved" {
				a.PrintErrf("%s: %s\n", e.InvolvedObject.Name, e.Message)
			}
		}
	}
}

func (a *asker) conclude(p *core.Pod) error {
	if p == nil {
		return errs.New(errs.NotFound, "pod %s was deleted", a.pod.Name).WithNext("see `kubectl -n %s events`", a.pod.Namespace)
	}
	outcome := pods.Read[pods.Outcome](p, pods.OutcomeNote)
	if p.UID == a.pod.UID {
		return errs.New(errs.Refused, "pod %s stays on %s: %s", p.Name, p.Spec.NodeName, cmp.Or(outcome.Stays, "its move was called off"))
	}
	if outcome.Name != a.pod.Name {
		return errs.New(errs.Failed, "the move of pod %s has ended in %s: %s", a.pod.Name, p.Name, cmp.Or(outcome.Stays, "that has lost its role")).
			WithNext("see `kubectl -n %s events`", a.pod.Namespace)
	}
	if a.to != "" && a.to != p.Spec.NodeName {
		return errs.New(errs.Refused, "%s has not taken pod %s, which has moved to %s", a.to, p.Name, p.Spec.NodeName).WithNext("see `kubectl -n %s events`", a.pod.Namespace)
	}
	return a.print(moved{p.Name, p.Spec.NodeName, outcome.Pauses},
		fmt.Sprintf("pod %s runs on %s now, as %s, after %s\n", a.pod.Name, p.Spec.NodeName, p.Name, outcome.Pauses))
}

// callOff ends a move whose pod does not know of a replacement yet. No other may be: only the record knows where its trees are.
func (a *asker) callOff(ctx context.Context) error {
	p, err := controller.GetObject[core.Pod](ctx, a.kube, controller.ObjectPath(a.pod))
	if err == nil && p.UID == a.pod.UID && pods.RoleOf(p) == pods.Leaving {
		if m := pods.Read[pods.Move](p, pods.MoveNote); m.Next == "" && !m.Evicted && !pods.IsStopover(p) && a.kube.Mark(ctx, p, pods.Marks("", map[string]any{pods.MoveNote: nil})) == nil {
			return errs.New(errs.Aborted, "the move of pod %s is called off", p.Name)
		}
	}
	return errs.New(errs.Aborted, "the move of pod %s goes on", a.pod.Name).WithNext("see `kubectl -n %s get pods -l %s`", a.pod.Namespace, pods.RoleLabel)
}
