package vm_test

import (
	"testing"

	"drover/testenv/statelist"
	"drover/testenv/vm"
)

func TestEveryFieldOfDebiansKernelsHasAClass(t *testing.T) {
	for _, k := range []vm.Kernel{vm.Debian12, vm.Debian13, vm.Debian13ARM64} {
		t.Run(string(k), func(t *testing.T) {
			types, err := k.Types(t.Context(), t.Output())
			if err != nil {
				t.Fatal(err)
			}
			if _, err := types.AnyTypeByName("task_struct"); err != nil {
				t.Fatal(err)
			}
			unclassed, err := statelist.Unclassed(types)
			if err != nil || len(unclassed) > 0 {
				t.Errorf("these fields need a class in testenv/statelist: %v (error: %v)", unclassed, err)
			}
		})
	}
}
