package cachewatch

import "testing"

func TestAHostClaimsTheEventsThatItCanListenTo(t *testing.T) {
	_, disk := disks(t)
	v, err := Open(disk)
	if err == nil {
		v.Close()
	}
	if HasEvents() != (err == nil) {
		t.Errorf("it claims the events of the page cache: %t; Open: %v", HasEvents(), err)
	}
	s, err := OpenStamps(disk)
	if err == nil {
		s.Close()
	}
	if HasStamps() != (err == nil) {
		t.Errorf("it claims the events for times: %t; OpenStamps: %v", HasStamps(), err)
	}
}
