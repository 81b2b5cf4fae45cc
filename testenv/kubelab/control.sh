# control.sh ADDRESS NODE=ADDRESS...: the keys and settings of a control plane, and its routes to the pods.
own=$1 n=0
shift
mkdir -p /etc/kube /root/.kube
cd /etc/kube
openssl ecparam -name prime256v1 -genkey -noout -out tls.key
# The clock of a node in a virtual machine falls behind.
openssl req -x509 -key tls.key -not_before 20200101000000Z -days 30 -subj /CN=lab -out tls.crt -addext "subjectAltName=IP:$own,IP:10.96.0.1" 2>/dev/null
token=$(openssl rand -hex 16)
printf '%s\n' "$token-admin,admin,admin,system:masters" "$token-kube-proxy,system:kube-proxy,kube-proxy" >tokens.csv
for node; do
	n=$((n + 1))
	ip route replace 10.244.$n.0/24 via "${node#*=}"
	echo "$token-kubelet$n,system:node:${node%=*},kubelet$n,system:nodes" >>tokens.csv
done
cat >/root/.kube/config <<END
---
{apiVersion: v1, kind: Config, current-context: lab, contexts: [{name: lab, context: {cluster: lab, user: lab}}],
 clusters: [{name: lab, cluster: {server: "https://$own:6443", certificate-authority-data: $(base64 -w0 tls.crt)}}],
 users: [{name: lab, user: {token: $token-admin}}]}
END

# CoreDNS runs on this host, so that no drain or power cut of a node ends it.
cat >Corefile <<END
. {
	bind $own
	errors
	kubernetes cluster.local in-addr.arpa {
		kubeconfig /root/.kube/config lab
	}
}
END
cat >objects.yaml <<END
---
{apiVersion: v1, kind: Service, metadata: {name: kube-dns, namespace: kube-system},
 spec: {clusterIP: 10.96.0.10, ports: [{name: udp, port: 53, protocol: UDP}, {name: tcp, port: 53}]}}
---
{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: kube-dns, namespace: kube-system, labels: {kubernetes.io/service-name: kube-dns}},
 addressType: IPv4, endpoints: [{addresses: [$own]}], ports: [{name: udp, port: 53, protocol: UDP}, {name: tcp, port: 53}]}
---
{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: local}, provisioner: kubernetes.io/no-provisioner, volumeBindingMode: WaitForFirstConsumer}
END
