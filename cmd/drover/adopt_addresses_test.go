package main

import (
	"slices"
	"testing"

	"drover/coordinator/api"
	"drover/internal/model/workload"
)

func TestServicesWithOneAddressBecomeOneSet(t *testing.T) {
	var services []api.Service
	for _, s := range [][2]string{{"web", ""}, {"mail", "mail"}, {"filter", "mail"}, {"agent", ""}} {
		services = append(services, api.Service{Spec: &workload.Spec{Name: s[0], Kind: workload.Adopt, Find: workload.Find{Unit: s[0]}}, Set: s[1]})
	}
	given, err := parseAddresses("web=10.0.0.50/24,mail=10.0.0.50/24")
	if err == nil {
		err = given.assign(t.Context(), nil, []api.Unmanaged{{Services: services}})
	}
	var got []string
	for _, s := range services {
		got = append(got, s.Set+" "+s.Spec.Address)
	}
	if want := []string{"web 10.0.0.50/24", "web ", "web ", " "}; err != nil || !slices.Equal(got, want) {
		t.Errorf("their sets and addresses are %q: %v", got, err)
	}
}
