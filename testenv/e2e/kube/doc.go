// Package kube tests drover-kube and the driver of pods with a real control plane and real kubelets. `make test-kube` runs it.
package kube
