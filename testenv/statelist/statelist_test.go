package statelist

import (
	"slices"
	"testing"

	"github.com/cilium/ebpf/btf"
)

func TestEveryFieldOfThisKernelHasAClass(t *testing.T) {
	kernel, err := btf.LoadKernelSpec()
	if err != nil {
		t.Fatal(err)
	}
	unclassed, err := Unclassed(kernel)
	if err != nil || len(unclassed) > 0 {
		t.Errorf("these fields need a class, as the package's comment describes: %v (error: %v)", unclassed, err)
	}
}

func TestAFieldHasOneClassAndAReason(t *testing.T) {
	for _, s := range All() {
		fields := slices.Sorted(slices.Values(s.fields()))
		for i := 1; i < len(fields); i++ {
			if fields[i] == fields[i-1] {
				t.Errorf("%s.%s is listed twice", s.Name, fields[i])
			}
		}
		for _, g := range s.Groups {
			if g.Class == 0 || g.Fields == "" || g.Why == "" {
				t.Errorf("%s has an incomplete group: %+v", s.Name, g)
			}
		}
	}
}

func TestANewFieldIsFoundAlsoInAnUnnamedUnion(t *testing.T) {
	number := &btf.Int{Name: "int", Size: 4}
	unnamed := &btf.Union{Size: 4, Members: []btf.Member{{Name: "signum", Type: number}, {Name: "novel", Type: number}}}
	builder, err := btf.NewBuilder([]btf.Type{&btf.Struct{Name: "fown_struct", Size: 4, Members: []btf.Member{{Type: unnamed}}}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	kernel, err := builder.Spec()
	if err != nil {
		t.Fatal(err)
	}
	if got, err := Unclassed(kernel); err != nil || !slices.Equal(got, []string{"fown_struct.novel"}) {
		t.Errorf("unclassed are %v, with the error %v", got, err)
	}
}
