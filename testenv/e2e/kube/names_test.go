package kube

import (
	"bufio"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"drover/testenv/cluster"
	"drover/testenv/internal/fixture"
	"drover/testenv/kubelab"
)

// namesAndPorts moves db-0, which has a name in DNS, and cache, which has a hostPort and a NodePort.
func (s *stage) namesAndPorts(t *testing.T) {
	const services = `---
{apiVersion: v1, kind: Service, metadata: {name: db}, spec: {clusterIP: None, selector: {app: db}}}
---
{apiVersion: v1, kind: Service, metadata: {name: cache}, spec: {type: NodePort, selector: {app: cache}, ports: [{port: 6379, nodePort: 30379}]}}
`
	// The resolver is a process that moves. It logs its own pod's address, and that of db-0 in DNS.
	const resolver = `{name: resolver, image: IMAGE, command: [perl, -MSocket, -e,
		'$| = 1; for (;; sleep 1) { print join(" ", map inet_ntoa(inet_aton($_) // INADDR_ANY), $ENV{HOSTNAME}, "db-0.db"), "\n" }']}`
	cachePod := strings.Replace(redisPod, "{name: redis,", resolver+", {name: redis, ports: [{containerPort: 6379, hostPort: 7379}],", 1)
	db := strings.Replace(owned("StatefulSet", "db", 1, live, redisPod), "replicas:", "serviceName: db, replicas:", 1)
	s.start(t, services+db+owned("Deployment", "cache", 1, live, cachePod), 2)
	const inCache, inDB = "kubectl exec deployment/cache -c redis -- redis-cli -t 2 ", "kubectl exec db-0 -- redis-cli -t 2 "
	s.soon(t, inCache+"set cache kept; "+inDB+"set db kept")
	check := func(node *cluster.Member) {
		t.Helper()
		cache, db := s.pod(t, "cache"), s.pod(t, "db")
		runsOn(t, cache, node.Name)
		runsOn(t, db, node.Name)
		s.soon(t, inCache+"-h db-0.db.default.svc.cluster.local get db | grep kept")
		s.soon(t, inDB+"-h cache get cache | grep kept")
		s.soon(t, inCache+"-h cache get cache | grep kept") // its own Service leads back through the same port of the bridge
		s.findsKey(t, kubelab.Address(node)+":7379", "cache")
		for _, m := range s.Workers {
			s.findsKey(t, kubelab.Address(m)+":30379", "cache")
		}
		s.soon(t, fmt.Sprintf("kubectl logs --tail 1 -c resolver %s | grep -Fx '%s %s'", cache.Name, cache.Status.PodIP, db.Status.PodIP))
	}
	check(s.Alpha)
	s.sh(t, "kubectl drover migrate --to beta db-0; kubectl drover migrate --to beta "+s.pod(t, "cache").Name)
	s.settled(t, 2)
	check(s.Beta)
	s.hasNothingLeft(t)
}

// findsKey waits until a client outside the nodes finds a key in the redis at an address.
func (s *stage) findsKey(t *testing.T, address, key string) {
	t.Helper()
	fixture.Until(t, address+" has "+key, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second) // it is tried again
		defer cancel()
		conn, err := s.lab.Control.Dial(ctx, "tcp", address)
		if err != nil {
			return err
		}
		defer conn.Close()
		got, err := redis{conn, bufio.NewReader(conn)}.ask("EXISTS " + key)
		if err == nil && got != ":1" {
			err = fmt.Errorf("it answers %q", got)
		}
		return err
	})
}
