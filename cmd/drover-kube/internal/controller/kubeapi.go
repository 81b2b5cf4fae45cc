package controller

import (
	"context"
	"encoding/json"
	"time"

	core "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
)

// This file calls Kubernetes' API. It uses client-go's REST client, because its clientset would triple the size of the
// program.

// KubeClient is a connection to an API server. Objects are named by their paths.
type KubeClient struct{ rest *rest.RESTClient }

const requestTimeout = 10 * time.Second

// NewKubeClient returns a KubeClient.
func NewKubeClient(cfg *rest.Config) (KubeClient, error) {
	scheme, own := runtime.NewScheme(), rest.CopyConfig(cfg)
	if err := core.AddToScheme(scheme); err != nil {
		return KubeClient{}, err
	}
	own.GroupVersion, own.NegotiatedSerializer = &core.SchemeGroupVersion, serializer.NewCodecFactory(scheme).WithoutConversion()
	own.QPS, own.Burst, own.UserAgent, own.WarningHandler = 100, 200, "drover-kube", rest.NoWarnings{}
	c, err := rest.RESTClientFor(own)
	return KubeClient{c}, err
}

// InNamespace returns the path of a namespace's objects of a kind, or of the one with a name.
func InNamespace(namespace, kind string, name ...string) string {
	path := "/api/v1/namespaces/" + namespace + "/" + kind
	for _, part := range name {
		path += "/" + part
	}
	return path
}

// Claims is the kind of PersistentVolumeClaims, for InNamespace.
const Claims = "persistentvolumeclaims"

// ObjectPath returns the path of a pod or a claim.
func ObjectPath(o meta.Object) string {
	if _, is := o.(*core.PersistentVolumeClaim); is {
		return InNamespace(o.GetNamespace(), Claims, o.GetName())
	}
	return InNamespace(o.GetNamespace(), "pods", o.GetName())
}

func do(ctx context.Context, r *rest.Request, in, out any) error {
	if in != nil {
		body, err := json.Marshal(in)
		if err != nil {
			return err
		}
		r.Body(body)
	}
	result := r.Timeout(requestTimeout).Do(ctx)
	if err := result.Error(); err != nil || out == nil {
		return err
	}
	body, _ := result.Raw() // its error is the same
	return json.Unmarshal(body, out)
}

// GetObject reads an object or a list. query has pairs of a parameter and its value.
func GetObject[T any](ctx context.Context, c KubeClient, path string, query ...string) (*T, error) {
	r, out := c.rest.Get().AbsPath(path), new(T)
	for i := 1; i < len(query); i += 2 {
		r.Param(query[i-1], query[i])
	}
	if err := do(ctx, r, nil, out); err != nil {
		return nil, err
	}
	return out, nil
}

// FindObject is GetObject, and returns nil if there is no such object.
func FindObject[T any](ctx context.Context, c KubeClient, path string) (*T, error) {
	found, err := GetObject[T](ctx, c, path)
	return found, ignoreMissing(err)
}

// ignoreMissing returns nil for an error that says that there is no such object.
func ignoreMissing(err error) error {
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}

func (c KubeClient) post(path string) *rest.Request {
	return c.rest.Post().AbsPath(path).SetHeader("Content-Type", runtime.ContentTypeJSON)
}

// Create adds an object to those at a path.
func (c KubeClient) Create(ctx context.Context, path string, object any) error {
	return do(ctx, c.post(path), object, nil)
}

// Try returns the error that Create would.
func (c KubeClient) Try(ctx context.Context, path string, object any) error {
	return do(ctx, c.post(path).Param("dryRun", meta.DryRunAll), object, nil)
}

// Object is a patch, or a part of one.
type Object = map[string]any

// Patch merges a patch into an object. Lists that have a key are merged too.
func (c KubeClient) Patch(ctx context.Context, path string, patch Object) error {
	return do(ctx, c.rest.Patch(types.StrategicMergePatchType).AbsPath(path), patch, nil)
}

// Mark merges a patch into the metadata of a pod or a claim, unless that has changed since it was read.
func (c KubeClient) Mark(ctx context.Context, o meta.Object, metadata Object) error {
	metadata["resourceVersion"] = o.GetResourceVersion()
	return c.Patch(ctx, ObjectPath(o), Object{"metadata": metadata})
}

// SetConditions merges conditions into a pod's status, unless the pod has changed since it was read.
func (c KubeClient) SetConditions(ctx context.Context, p *core.Pod, conditions []Object) error {
	return c.Patch(ctx, ObjectPath(p)+"/status", Object{"metadata": Object{"resourceVersion": p.ResourceVersion}, "status": Object{"conditions": conditions}})
}

// Delete deletes a pod without waiting for its kubelet, so the caller must know that no program runs in it. It spares
// another pod of the same name. A missing pod is no error.
func (c KubeClient) Delete(ctx context.Context, p *core.Pod) error {
	return c.delete(ctx, p, meta.DeleteOptions{GracePeriodSeconds: new(int64(0)), Preconditions: &meta.Preconditions{UID: &p.UID}})
}

// DeleteClaim deletes a claim, unless it has changed since it was read. A missing one is no error.
func (c KubeClient) DeleteClaim(ctx context.Context, claim *core.PersistentVolumeClaim) error {
	return c.delete(ctx, claim, meta.DeleteOptions{Preconditions: &meta.Preconditions{UID: &claim.UID, ResourceVersion: &claim.ResourceVersion}})
}

func (c KubeClient) delete(ctx context.Context, o meta.Object, options meta.DeleteOptions) error {
	return ignoreMissing(do(ctx, c.rest.Delete().AbsPath(ObjectPath(o)).SetHeader("Content-Type", runtime.ContentTypeJSON), options, nil))
}

// Evict asks for a pod's eviction.
func (c KubeClient) Evict(ctx context.Context, p *core.Pod) error {
	options := meta.DeleteOptions{Preconditions: &meta.Preconditions{UID: &p.UID}}
	return c.Create(ctx, ObjectPath(p)+"/eviction", Object{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": Object{"name": p.Name}, "deleteOptions": options})
}

// Await returns when an object that a selector chooses has changed since a list's version, or after a while.
func (c KubeClient) Await(ctx context.Context, path, selector, version string, within time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	w, err := c.rest.Get().AbsPath(path).Param("watch", "true").Param("labelSelector", selector).Param("resourceVersion", version).Watch(ctx)
	if err != nil {
		return err
	}
	defer w.Stop()
	<-w.ResultChan()
	return nil
}
