package controller

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	core "k8s.io/api/core/v1"
	policy "k8s.io/api/policy/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"drover/cmd/drover-kube/internal/pods"
	"drover/internal/wait"
)

// turns limits how many pods move at once, in all and under each disruption budget. A move that waits has no turn. It is
// only in memory: a new leader learns it from the migrations that are under way.
type turns struct {
	mu    sync.Mutex
	most  int
	taken map[string]turn // by pods.Key
}

type turn struct {
	since time.Time
	pod   *core.Pod
}

// take gives a pod's move a turn, or returns why not. budgets are those of the pod.
func (t *turns) take(p *core.Pod, budgets []policy.PodDisruptionBudget) (waitsFor string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.taken) >= t.most {
		return fmt.Sprintf("it waits for its turn, because at most %d pods move at once", t.most)
	}
	for _, b := range budgets {
		left := max(1, b.Status.DisruptionsAllowed)
		for _, other := range t.taken {
			if covers(b, other.pod) {
				left--
			}
		}
		if left <= 0 {
			return "it waits for the move of another pod under the disruption budget " + b.Name
		}
	}
	t.taken[pods.Key(p)] = turn{time.Now(), p}
	return ""
}

// force gives a pod's move a turn, or begins its turn anew.
func (t *turns) force(p *core.Pod) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.taken[pods.Key(p)] = turn{time.Now(), p}
}

func (t *turns) end(key string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.taken, key)
}

// since returns when a move got its turn, or the zero time.
func (t *turns) since(key string) time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.taken[key].since
}

// keepOnly ends the turns of all moves but the given ones, and returns how many are left.
func (t *turns) keepOnly(moves map[string]bool) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.taken, func(key string, _ turn) bool { _, is := moves[key]; return !is })
	return len(t.taken)
}

// awaitTurn reports whether the hop has its turn. If not, it first waits a while to get it for the next step.
func (h hop) awaitTurn(ctx context.Context) (has bool, _ error) {
	if !h.Turn.IsZero() {
		return true, nil
	}
	budgets, err := h.budgets(ctx, h.Old)
	if err != nil {
		return false, err
	}
	why := h.turns.take(h.Old, budgets)
	if why == "" {
		return true, nil
	}
	h.event(ctx, h.Old, core.EventTypeNormal, "Waiting", why)
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	wait.Until(ctx, stepEvery, func() bool { return h.turns.take(h.Old, budgets) == "" })
	return false, nil
}

// budgets returns the disruption budgets that cover a pod.
func (c *Controller) budgets(ctx context.Context, p *core.Pod) ([]policy.PodDisruptionBudget, error) {
	list, err := GetObject[policy.PodDisruptionBudgetList](ctx, c.Kube, "/apis/policy/v1/namespaces/"+p.Namespace+"/poddisruptionbudgets")
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(list.Items, func(b policy.PodDisruptionBudget) bool { return !covers(b, p) }), nil
}

func covers(b policy.PodDisruptionBudget, p *core.Pod) bool {
	selector, err := meta.LabelSelectorAsSelector(b.Spec.Selector)
	return err == nil && b.Namespace == p.Namespace && selector.Matches(labels.Set(p.Labels))
}

// budgetInUse returns Eviction.Budget. A budget does not know that a pod is about to pause, and miscounts while one
// has no owner.
func (c *Controller) budgetInUse(ctx context.Context, p *core.Pod, marked []core.Pod) (string, error) {
	marked = slices.DeleteFunc(marked, func(other core.Pod) bool {
		if pods.RoleOf(&other) == pods.Leaving {
			return !pods.IsStopover(&other) || pods.Read[pods.Move](&other, pods.MoveNote).Stuck
		}
		a := pods.Read[pods.Arrival](&other, pods.ArrivalNote)
		return !a.Ordered || a.Failure != nil
	})
	if len(marked) == 0 || !pods.Is(p, core.PodReady) || c.outdated.Load() {
		return "", nil
	}
	budgets, err := c.budgets(ctx, p)
	for _, b := range budgets {
		if i := slices.IndexFunc(marked, func(other core.Pod) bool { return covers(b, &other) }); i >= 0 {
			return fmt.Sprintf("drover is moving %s, which is under the same disruption budget, %s", pods.Key(&marked[i]), b.Name), nil
		}
	}
	return "", err
}
