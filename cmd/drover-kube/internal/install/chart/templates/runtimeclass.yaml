# Pods that have moved need this class to start again, so it stays when the rest is removed.
apiVersion: node.k8s.io/v1
kind: RuntimeClass
metadata: {name: drover, annotations: {helm.sh/resource-policy: keep}}
handler: drover
