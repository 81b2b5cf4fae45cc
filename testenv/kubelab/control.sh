# control.sh ADDRESS NODE_ADDRESS...: the keys of a control plane, and its routes to the pods.
own=$1 n=0
shift
for node; do n=$((n + 1)); ip route replace 10.244.$n.0/24 via "$node"; done
mkdir -p /etc/kube /root/.kube
cd /etc/kube
openssl ecparam -name prime256v1 -genkey -noout -out tls.key
openssl req -x509 -key tls.key -days 30 -subj /CN=lab -out tls.crt -addext "subjectAltName=IP:$own,IP:10.96.0.1" 2>/dev/null
token=$(openssl rand -hex 16)
echo "$token,admin,admin,system:masters" >tokens.csv
cat >/root/.kube/config <<END
---
{apiVersion: v1, kind: Config, current-context: lab, contexts: [{name: lab, context: {cluster: lab, user: admin}}],
 clusters: [{name: lab, cluster: {server: "https://$own:6443", certificate-authority-data: $(base64 -w0 tls.crt)}}],
 users: [{name: admin, user: {token: $token}}]}
END
ln -s drover-kube /usr/local/bin/kubectl-drover
