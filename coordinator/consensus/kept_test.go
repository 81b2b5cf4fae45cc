package consensus

import (
	"encoding/json"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/google/go-cmp/cmp"

	"drover/coordinator/record"
	"drover/testenv/release/kept"
)

// What a release has written is opened by a node, which applies the log. The record must be that which the release's own code made of it.
func TestTheRecordOfEveryReleaseOpensWhole(t *testing.T) {
	for archive, node := range map[string]string{"coordinator": "ceres", "snapshot": "pallas", "rebuilt": "ceres"} {
		t.Run(archive, func(t *testing.T) {
			kept.Each(t, archive, func(t *testing.T, dir string) {
				want, err := os.ReadFile(filepath.Join(dir, "record.json"))
				if err != nil {
					t.Fatal(err)
				}
				inBubble(t, func(l lab) {
					n := l.open(node, filepath.Join(dir, "var/lib/drover-coordinator/record"))
					defer n.Close()
					l.waitFor("it leads with its record", func() bool { return n.Leads() && n.Fresh(l.t.Context()) == nil })
					got, err := json.MarshalIndent(n.View(), "", " ")
					if diff := cmp.Diff(string(want), string(got)+"\n"); diff != "" || err != nil {
						t.Errorf("the record is another one than the release's: %v\n%s", err, diff)
					}
				})
			})
		})
	}
}

// The comparison above says nothing about what a kept record lacks.
func TestTheKeptRecordsHaveWhatTheirFormatAdded(t *testing.T) {
	for _, archive := range []string{"coordinator", "snapshot"} {
		t.Run(archive, func(t *testing.T) {
			kept.Each(t, archive, func(t *testing.T, dir string) {
				s := kept.JSON[record.State](t, dir, "record.json")
				w := s.Workloads
				for format, added := range map[int]map[string]bool{
					1: {"workloads": w["still"].Owner != "", "migrations": len(s.Migrations) > 0, "plans": len(s.Plans) > 0},
					2: {
						"a protection": w["guarded"].Protection != nil, "a key of points": w["guarded"].PointsKey != nil,
						"a recovery": w["recovered"].Recovery != nil, "a drill": len(s.Drills) == 1,
					},
					3: {
						"labels":  s.Hosts["alpha"].Labels["rack"] == "a1" && w["diary"].Labels["tier"] == "web",
						"a group": w["diary"].Group == "front" && len(s.Groups) == 1, "the fleet limit": s.PlanLimit == 20,
						"maintenances": len(s.Maintenances) == 2, "a drained workload": len(w["drained"].Drained) > 0,
						"a lease": w["leased"].Lease != nil, "held output": w["held"].Output != nil, "a mute": len(s.Mutes) == 1,
					},
					4: {"a restart": w["front"].Last != nil},
					5: {"the hosts of points": w["aged"].Points != nil, "the recovery key": s.RecoveryKey != ""},
					6: {"a set": w["front"].Labels["drover/set"] == "shop"},
					7: {"a fallback": w["front"].Spec.Fallback != "", "rules for unmanaged services": !reflect.ValueOf(s.Unmanaged).IsZero()},
					8: {"a network": w["routed"].Spec.Network == "inner" && !reflect.ValueOf(s.Routing).IsZero()},
					9: {"a revision": w["revised"].Spec.Revision > 0, "the role pods": s.Operators["kube"].Role == "pods"},
				} {
					for what, has := range added {
						if !has && format <= s.Level() {
							t.Errorf("the record lacks %s", what)
						}
					}
				}
			})
		})
	}
}
