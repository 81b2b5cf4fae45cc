package kube

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"drover/internal/model/migration"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/testenv/kubelab"
	"drover/worker/move/rules"
)

// recreateWaits changes a Deployment that must never have two pods during a move. Its program ignores SIGTERM.
func (s *stage) recreateWaits(t *testing.T) {
	const claim = `---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], storageClassName: ` + kubelab.LocalClass + `, resources: {requests: {storage: 1Mi}}}}
`
	const spec = `{terminationGracePeriodSeconds: 8, volumes: [{name: v, %s}],
		containers: [{name: c, image: IMAGE, command: [sleep, "$(RELEASE)d"], env: [{name: RELEASE, value: "1"}], volumeMounts: [{name: v, mountPath: /v}]}]}`
	runs := func(release int) (found bool) {
		for _, m := range s.Workers {
			found = found || len(m.Processes(regexp.MustCompile(fmt.Sprintf(`^sleep.%dd`, release)))) > 0
		}
		return found
	}
	for name, volume := range map[string]string{"emptyDir": "emptyDir: {}", "claim": "persistentVolumeClaim: {claimName: data}"} {
		t.Run(name, func(t *testing.T) {
			fixture.Check(t, s.lab.LocalVolumes(t.Context(), 3))
			s.start(t, claim+strings.Replace(owned("Deployment", "one", 1, live, fmt.Sprintf(spec, volume)), "replicas:", "strategy: {type: Recreate}, replicas:", 1), 1)
			held := fixture.Halt(t, s.Beta, migration.Target, rules.LetRun)
			moved := s.background(t, "kubectl drover migrate "+s.pod(t, "one").Name)
			letGo := held()
			s.sh(t, "kubectl set env deployment/one RELEASE=2")
			s.soon(t, "kubectl get events --field-selector reason=FailedDelete | grep one")
			letGo()
			hosttest.Eventually(t, "the first release ends", func() bool {
				second, first := runs(2), runs(1)
				if second && first {
					t.Fatal("both releases run")
				}
				return !first
			})
			_, _ = moved() // the pod may be deleted before it is seen again
			hosttest.Eventually(t, "the second release runs", func() bool { return runs(2) })
			s.settled(t, 1)
			s.hasNothingLeft(t)
		})
	}
}
