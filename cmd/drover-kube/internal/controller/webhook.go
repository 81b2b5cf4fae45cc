package controller

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"sync/atomic"
	"time"

	admission "k8s.io/api/admission/v1"
	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"drover/cmd/drover-kube/internal/pods"
	"drover/internal/errs"
	"drover/internal/wait"
)

// serve answers the API server's questions about evictions, once it has a certificate, until ctx ends.
func (c *Controller) serve(ctx context.Context) error {
	var current atomic.Pointer[tls.Certificate]
	renew := func() bool {
		cert, err := c.certificate(ctx)
		if c.failed(ctx, "renew the webhook's certificate", err); err == nil {
			current.Store(cert)
		}
		return err == nil
	}
	if !wait.Until(ctx, stepEvery, renew) {
		return nil
	}
	go func() {
		for wait.Sleep(ctx, min(sweepEvery, c.CertificateLife/20)) {
			renew()
		}
	}()
	routes := http.NewServeMux()
	routes.HandleFunc("POST /evictions", c.review)
	routes.HandleFunc("GET /ready", func(http.ResponseWriter, *http.Request) {})
	s := &http.Server{
		Addr: c.Listen, Handler: routes, ReadTimeout: 10 * time.Second, ErrorLog: slog.NewLogLogger(c.Log.Handler(), slog.LevelDebug),
		TLSConfig: &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return current.Load(), nil }},
	}
	defer context.AfterFunc(ctx, func() { s.Close() })()
	return errs.Except(s.ListenAndServeTLS("", ""), http.ErrServerClosed)
}

// reviewed exempts an eviction from the policy drover-guard, whose refusals `kubectl drain` does not retry. The policy
// would refuse a pod whose move has been given up, while the unused replacement still reserves its name.
const reviewed = `[{"op": "add", "path": "/metadata/annotations", "value": {"drover.dev/reviewed": ""}}]`

func (c *Controller) review(w http.ResponseWriter, r *http.Request) {
	var review admission.AdmissionReview
	err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 1<<20)).Decode(&review)
	req := review.Request
	if err != nil || req == nil || len(validation.IsDNS1123Label(req.Namespace))+len(validation.IsDNS1123Subdomain(req.Name)) > 0 {
		http.Error(w, "this is no review of a pod's eviction", http.StatusBadRequest)
		return
	}
	a, err := c.answer(r.Context(), req)
	if err != nil { // an error of the webhook would let the eviction happen
		a = Answer{Code: http.StatusTooManyRequests, Why: "drover cannot look at this pod now: " + err.Error()}
	}
	review.Request, review.Response = nil, &admission.AdmissionResponse{UID: req.UID, Allowed: a.Code == 0}
	if a.Code != 0 {
		reason := map[int32]meta.StatusReason{http.StatusNotFound: meta.StatusReasonNotFound, http.StatusTooManyRequests: meta.StatusReasonTooManyRequests}
		review.Response.Result = &meta.Status{Code: a.Code, Reason: reason[a.Code], Message: a.Why}
	} else {
		review.Response.PatchType, review.Response.Patch = new(admission.PatchTypeJSONPatch), []byte(reviewed)
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(review) // the API server has its own timeout
}

// answer decides on an eviction, and marks a pod that is to move.
func (c *Controller) answer(ctx context.Context, req *admission.AdmissionRequest) (a Answer, err error) {
	var asked struct{ DeleteOptions meta.DeleteOptions }
	_ = json.Unmarshal(req.Object.Raw, &asked) // it may have no options
	e := Eviction{Now: time.Now(), DryRun: req.DryRun != nil && *req.DryRun || len(asked.DeleteOptions.DryRun) > 0}
	var failed [2]error
	e.Pod, failed[0] = FindObject[core.Pod](ctx, c.Kube, InNamespace(req.Namespace, "pods", req.Name))
	e.Namespace, failed[1] = FindObject[core.Namespace](ctx, c.Kube, "/api/v1/namespaces/"+req.Namespace)
	if err := errors.Join(failed[:]...); err != nil {
		return a, err
	}
	if must := asked.DeleteOptions.Preconditions; must != nil && must.UID != nil && e.Pod != nil {
		if e.ByUID = true; *must.UID != e.Pod.UID { // the API server refuses it
			return a, nil
		}
	}
	if err := c.surroundings(ctx, req, &e); err != nil {
		return a, err
	}
	switch a = evict(e); {
	case a.Asked:
		m := pods.Read[pods.Move](e.Stopover, pods.MoveNote)
		m.Asked = e.Now
		err = c.Kube.Mark(ctx, e.Stopover, pods.Marks(pods.Leaving, notes{pods.MoveNote: m}))
	case a.Begin && c.outdated.Load():
		a.Why = "drover-kube was upgraded, and moves this pod when its manifest has been applied again"
	case a.Begin:
		err = c.Kube.Mark(ctx, e.Pod, pods.Marks(pods.Leaving, notes{pods.MoveNote: pods.NewMove(e.Pod, "", true, e.Now), pods.OutcomeNote: nil}))
	}
	return a, err
}

// surroundings sets Stopover, Budget and Cordoned, where they matter.
func (c *Controller) surroundings(ctx context.Context, req *admission.AdmissionRequest, e *Eviction) error {
	marked, err := GetObject[core.PodList](ctx, c.Kube, InNamespace(req.Namespace, "pods"), "labelSelector", pods.RoleLabel+" in (leaving,arriving)")
	if err != nil {
		return err
	}
	if e.Pod == nil || pods.RoleOf(e.Pod) != "" && pods.RoleOf(e.Pod) != pods.Examined {
		for i, p := range marked.Items {
			named := p.Annotations[pods.ReservesNote] == req.Name || pods.IsStopover(&p) && p.Name == req.Name
			if named && (e.Stopover == nil || pods.RoleOf(&p) == pods.Arriving) {
				e.Stopover = &marked.Items[i]
			}
		}
		return nil
	}
	if e.Budget, err = c.budgetInUse(ctx, e.Pod, marked.Items); err != nil || e.Pod.Annotations[pods.OutcomeNote] == "" || e.Pod.Spec.NodeName == "" {
		return err
	}
	node, err := FindObject[core.Node](ctx, c.Kube, "/api/v1/nodes/"+e.Pod.Spec.NodeName)
	e.Cordoned = node != nil && (node.Spec.Unschedulable || hasTaint(node, drainTaints...))
	return err
}
