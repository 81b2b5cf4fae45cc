package coordinator

import (
	"reflect"
	"slices"
	"testing"

	"drover/internal/model/workload"
)

func TestDroverKubeMaySetAllThatDescribesAPod(t *testing.T) {
	for _, v := range []any{workload.Pod{}, workload.PodCopy{}, workload.Probes{}} {
		for field := range reflect.TypeOf(v).Fields() {
			if !slices.Contains(allowedFields(v), field.Name) {
				t.Errorf("%T.%s is refused: make sure that it gives no power over a host, and add it to allowedFields", v, field.Name)
			}
		}
	}
}
