apiVersion: v2
name: drover-kube
description: Lets kubectl drain move pods live. The nodes need drover's package.
kubeVersion: ">=1.30.0-0"
# `drover-kube chart` sets both versions.
version: 0.0.0
appVersion: devel
