# drover's cluster. Its client.yaml has both values, and can be passed with --values.
coordinators: []
authority: ""

# A private SSH key that has the role pods in drover. Set one of these two:
# the name of a Secret in drover-system that has it as `key`,
existingSecret: ""
# or the key itself (--set-file key=FILE), which Helm then also stores with the release.
key: ""

# Where the nodes have drover-kube.
program: /usr/bin/drover-kube
# Any image that the nodes can pull. Nothing of it runs.
image: registry.k8s.io/pause:3.10
# The labels of the nodes that run drover-kube. Without any, all with Linux do.
nodes: {}

# How many pods move at once.
parallel: 4
# How long a certificate of the webhook is valid; at least 1m.
certificateLife: 2160h0m0s
