// Package kube tests drover-kube and the driver of pods with a real control plane and real kubelets. They come from
// conda-forge, so the first test needs micromamba.
package kube
