package address

import (
	"net/netip"
	"testing"
)

func TestTheWorkersConfigurationIsChangedAndRestored(t *testing.T) {
	values := map[string]string{"advertise": "[fd00::99]:7202"}
	for before, want := range map[string]string{
		"# advertise: x\nadvertise: old:7202 # by join\nname: old\n": "# advertise: x\nadvertise: \"[fd00::99]:7202\"\nname: old\n",
		"name: old\n": "name: old\nadvertise: \"[fd00::99]:7202\"\n",
		"name: old":   "name: old\nadvertise: \"[fd00::99]:7202\"",
	} {
		all, works := editsFor(before, values)
		after := edited(edited(before, all), all)
		if !works || after != want {
			t.Errorf("%q has become %q", before, after)
		}
		if back := edited(edited(after, reversed(all)), reversed(all)); back != before {
			t.Errorf("%q has come back as %q", before, back)
		}
	}
	for _, text := range []string{"{name: old, advertise: old}\n", "advertise:\n  old:7202\n"} {
		if _, works := editsFor(text, values); works {
			t.Errorf("%q is taken to be changed", text)
		}
	}
}

func TestASpareIsAnotherAddressForAHostOfTheSubnet(t *testing.T) {
	for spare, want := range map[string]bool{
		"10.0.0.99": true, "10.0.0.254": true, "10.0.0.5": false, "10.0.0.0": false, "10.0.0.255": false, "10.0.1.99": false, "fd00::99": false,
	} {
		if isUsable(netip.MustParsePrefix("10.0.0.5/24"), netip.MustParseAddr(spare)) != want {
			t.Errorf("%s: want %t", spare, want)
		}
	}
}

func TestASettingThatWasWrittenAnewLosesTheSpareToo(t *testing.T) {
	c := change{Address: netip.MustParsePrefix("10.0.0.5/24"), Spare: netip.MustParseAddr("10.0.0.9")}
	const others = "listen: 10.0.0.99:7202\ncoordinators: [10.0.0.9:7201]\n"
	if got := withoutSpare("advertise: 10.0.0.9:7202\n"+others, c); got != "advertise: 10.0.0.5:7202\n"+others {
		t.Error(got)
	}
}
