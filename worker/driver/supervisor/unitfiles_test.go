package supervisor

import "testing"

func TestNoDropInOfDroversBelongsToAUnit(t *testing.T) {
	const unit = "shop.service"
	for path, want := range map[string]bool{
		dropIn(unit): false, pinDropIn(unit): false, placeholderDropIn(unit): false, "/etc/systemd/system/shop.service.d/zz-local.conf": true,
	} {
		if isUnitFile(unit, path) != want {
			t.Errorf("%s belongs to the unit: %v", path, !want)
		}
	}
}
