// Package kube tests drover-kube and the driver of pods with a real control plane and real kubelets. They come from
// conda-forge, so the first test needs micromamba.
//
// `make test` has only the driver's contract on containerd, and the decisions of drover-kube.
//
// `go test -timeout 1h ./testenv/e2e/kube` runs Kubernetes 1.34 with containerd 1.7. It tests a drain of 20 pods under
// load, nodes that stay down, two hops among three nodes, PostgreSQL with a local and a CSI claim, an autoscaler's
// drain, an upgrade from the last release in both orders, and the seed's five kill points and three parts of TestPods.
//
// `make test-pods` tests all of docs/kubernetes.md, also on containerd 2.1. It has 45 kill points and 22 with a claim,
// three drains of 20 pods, and eight of a PostgreSQL.
package kube
