package kubelab

import (
	"context"
	"fmt"
	"os"
	"strings"

	"drover/testenv/host"
)

// LocalClass is the storage class of LocalVolumes. It has no provisioner, and binds a claim when its pod is scheduled.
const LocalClass = "local"

const localVolume = `---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: %s}, spec: {storageClassName: ` + LocalClass + `, capacity: {storage: 1Gi},
 accessModes: [ReadWriteOnce], local: {path: %s},
 nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [%s]}]}]}}}}
`

// LocalVolumes adds that many empty volumes of 1Gi on each node that is up, also on late ones. Each is the directory
// /disk/volumes/NAME. A volume serves one claim, and keeps its files when it is released.
func (l *Lab) LocalVolumes(ctx context.Context, perNode int) error {
	var objects strings.Builder
	for _, m := range l.Workers {
		if !m.Up() {
			continue
		}
		for range perNode {
			name := fmt.Sprintf("local-%s-%d", m.Name, l.volumes.Add(1))
			dir := host.Disk + "/volumes/" + name
			if err := os.MkdirAll(m.Path(dir), 0o755); err != nil {
				return err
			}
			fmt.Fprintf(&objects, localVolume, name, dir, m.Name)
		}
	}
	return l.Apply(ctx, objects.String())
}
