package kube

import (
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"drover/testenv/internal/fixture"
)

// labChart is the chart with the values that every installation in the lab needs.
const labChart = " drover-kube.tgz -f .config/drover/client.yaml --set program=/usr/local/bin/drover-kube"

// chart takes the installation through its life under Helm, and ends with one from the manifest again.
func (s *stage) chart(t *testing.T) {
	s.sh(t, "drover-kube chart drover-kube.tgz")
	s.chartEqualsManifest(t)

	const (
		install   = "helm upgrade --install -n drover-system --take-ownership --force-conflicts drover-kube" + labChart + " --set existingSecret=drover-key"
		rolledOut = "; kubectl -n drover-system rollout status daemonset/drover-kube --timeout 2m"
		uninstall = "helm uninstall -n drover-system drover-kube; kubectl get runtimeclass drover"
		allGone   = `left=$(kubectl -n drover-system get -o name pods,leases,clusterroles,mutatingwebhookconfigurations,validatingadmissionpolicies)
			! grep drover <<<"$left"`
		certificates = `kubectl -n drover-system get secret/drover-kube mutatingwebhookconfiguration/drover-kube \
			-o jsonpath='{..data.certificates} {..clientConfig.caBundle}'`
	)
	s.sh(t, "kubectl -n drover-system create secret generic drover-key --from-file key=kube.key; "+install+rolledOut) // over the manifest's objects
	s.sh(t, uninstall)
	s.soon(t, allGone)

	before := s.sh(t, "{ "+install+rolledOut+"; } >helm.log; "+certificates)
	s.sh(t, install+" --set parallel=2"+rolledOut)
	if after := s.sh(t, certificates); after != before || len(strings.Fields(before)) < 2 {
		t.Errorf("an upgrade has changed the certificates from %q to %q", before, after)
	}

	s.start(t, owned("Deployment", "cache", 1, live, redisPod), 1)
	s.sh(t, "kubectl exec deployment/cache -- redis-cli set word kept; kubectl drain alpha --pod-selector app=cache"+drainFlags)
	s.settled(t, 1)
	s.sh(t, "kubectl exec deployment/cache -- redis-cli get word | grep kept")
	s.soon(t, `for at in $(kubectl -n drover-system get pods -o jsonpath='{range .items[*]}{.metadata.name}:{.metadata.annotations.prometheus\.io/port} {end}'); do
		kubectl get --raw /api/v1/namespaces/drover-system/pods/$at/proxy/metrics; done | grep -x 'drover_kube_moved_total 1'`)
	s.hasNothingLeft(t)

	s.sh(t, uninstall+"; kubectl -n drover-system delete secret drover-key")
	s.soon(t, allGone)
	fixture.Check(t, s.lab.Install(t.Context(), ""))
}

func (s *stage) chartEqualsManifest(t *testing.T) {
	const withKey = labChart + " --set-file key=kube.key "
	s.sh(t, "helm lint --strict"+withKey)
	for _, c := range []struct{ flags, values string }{{}, {
		"--parallel 9 --certificate-life 90m --image pause:1 --program /opt/kube --nodes pool=db",
		"--set parallel=9,certificateLife=1h30m0s,image=pause:1,program=/opt/kube,nodes.pool=db",
	}} {
		want := objectsByName(t, s.sh(t, "drover-kube manifest --key kube.key "+c.flags))
		s.sh(t, "helm template"+withKey+c.values+" >chart.yaml") // apart from its warnings
		got := objectsByName(t, s.sh(t, "cat chart.yaml"))
		if len(got) != len(want) {
			t.Errorf("the chart has %d objects, and the manifest %d", len(got), len(want))
		}
		for name := range want {
			if !reflect.DeepEqual(got[name], want[name]) {
				t.Errorf("the chart has\n%v\nand the manifest\n%v", got[name], want[name])
			}
		}
	}
	for _, wrong := range []string{"parallel=0", "certificateLife=5s", "unknown=1", "existingSecret=too"} {
		s.fails(t, "helm template"+withKey+"--set "+wrong)
	}
}

func objectsByName(t *testing.T, text string) map[string]any {
	t.Helper()
	all := map[string]any{}
	for documents := yaml.NewDecoder(strings.NewReader(text)); ; {
		var o map[string]any
		err := documents.Decode(&o)
		if errors.Is(err, io.EOF) {
			return all
		}
		fixture.Check(t, err)
		if meta, is := o["metadata"].(map[string]any); is {
			all[fmt.Sprint(o["kind"], "/", meta["name"])] = o
		}
	}
}
