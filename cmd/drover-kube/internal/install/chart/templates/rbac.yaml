apiVersion: v1
kind: ServiceAccount
metadata: {name: drover-kube, namespace: drover-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: drover-kube}
rules:
  - {apiGroups: [""], resources: [pods], verbs: [get, list, watch, create, patch, delete]}
  - {apiGroups: [""], resources: [pods/status], verbs: [patch]}
  - {apiGroups: [""], resources: [pods/eviction], verbs: [create]}
  - {apiGroups: [""], resources: [events], verbs: [list, create]}
  - {apiGroups: [""], resources: [nodes], verbs: [get, list]}
  - {apiGroups: [""], resources: [namespaces], verbs: [get]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get, list, watch, create, patch, delete]}
  - {apiGroups: [""], resources: [persistentvolumes], verbs: [get, list, patch]}
  - {apiGroups: [apps], resources: [replicasets], verbs: [get]}
  - {apiGroups: [storage.k8s.io], resources: [storageclasses], verbs: [get]}
  - {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [list]}
  - {apiGroups: [admissionregistration.k8s.io], resources: [mutatingwebhookconfigurations], resourceNames: [drover-kube], verbs: [get, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: drover-kube}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: drover-kube}
subjects: [{kind: ServiceAccount, name: drover-kube, namespace: drover-system}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: drover-kube, namespace: drover-system}
rules:
  - {apiGroups: [""], resources: [secrets], resourceNames: [drover-kube], verbs: [get, patch]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [drover-kube-3], verbs: [get, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: drover-kube, namespace: drover-system}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: drover-kube}
subjects: [{kind: ServiceAccount, name: drover-kube, namespace: drover-system}]
---
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata: {name: drover-kube-3, namespace: drover-system}
---
apiVersion: coordination.k8s.io/v1
kind: Lease # only older releases lead by it; the plugin takes it as the sign of an installation
metadata: {name: drover-kube, namespace: drover-system}
