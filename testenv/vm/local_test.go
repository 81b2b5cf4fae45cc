package vm_test

import (
	"testing"

	"drover/testenv/host/hosttest"
	"drover/testenv/vm"
)

// theWatchReports runs the inventory's tests on the machine's own disk. A test host's root is an overlay, which Linux 6.1
// cannot watch.
func theWatchReports(t *testing.T, m *vm.Machine) {
	runTests(t, m, "./worker/files/inventory", "AWatchedInventory|ALaterLook|LostEvents|TheWatchSays", insideEnv)
}

// localFilesComeAlong moves a service that names none of its files, there and back.
func localFilesComeAlong(t *testing.T, s *site) {
	hosttest.Shell(t, s.Alpha.Host, "mkdir -p /srv/pages; echo first >/srv/pages/1; echo old >/srv/pages/2")
	s.Do(t, "run", "pages", "--host", "alpha", "--", "sleep", "100000")
	s.move(t, "pages", "beta")
	expect(t, s.Beta, "cat /srv/pages/*", "first old")

	hosttest.Shell(t, s.Beta.Host, "echo later >/srv/pages/1; rm /srv/pages/2; echo new >/srv/pages/3")
	s.move(t, "pages", "alpha")
	expect(t, s.Alpha, "cat /srv/pages/*", "later new")
	s.Do(t, "rm", "pages", "--force")
}
