package workload

import "testing"

func TestAUnitsNameMayHaveADot(t *testing.T) {
	for name, want := range map[string]string{"": "", "nginx": "nginx.service", "php8.4-fpm": "php8.4-fpm.service", "a.service": "a.service", "a.timer": "a.timer"} {
		if got := UnitName(name); got != want {
			t.Errorf("%q is %q", name, got)
		}
	}
}
