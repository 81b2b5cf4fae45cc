// Package kubelab runs Kubernetes on a cluster of test hosts: a control plane and CoreDNS beside drover's coordinator,
// and a kubelet with containerd and kube-proxy beside each worker. Each node has its pods on a bridge, with port
// mappings, and plain routes to the other nodes' pods. Kubelets and controllers have the identities and rights that
// they have in a real cluster.
//
// Start with New, and then Install.
//
// `make demo-kube DEMO=--empty` keeps such a cluster up until ctrl-C, with drover-kube and the nodes alpha, beta and
// gamma. It needs micromamba. In another terminal, `bin/testbed exec kube ceres bash` has kubectl and helm. In DEMO,
// --keep shows the demo first, --name names the bed, and --drover and --drover-kube name programs that are already built.
//
// # What the cluster has
//
//   - The control plane is Kubernetes 1.34, on the host ceres.
//   - The network uses the CNI plugins bridge and portmap, and kube-proxy uses nftables.
//   - The image localhost/lab:1 has sh, perl, redis and PostgreSQL.
//   - The storage class local has 20 volumes on each node, in /disk/volumes. Each serves one claim.
//   - With --csi, the class csi has Kubernetes' csi-provisioner and a small plugin of the tests, whose volumes are
//     folders in /disk/csi. The first use compiles both for some minutes.
//   - Limits of CPU and memory are dropped, except in a virtual machine ([drover/testenv/vm]).
package kubelab
