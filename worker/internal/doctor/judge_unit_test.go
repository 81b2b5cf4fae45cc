package doctor

import (
	"os"
	"strings"
	"testing"

	workerapi "drover/worker/api"
	"drover/worker/internal/supervisor"
)

func TestOneCommandSetsAllThatAUnitNeedsAndOverwritesNothing(t *testing.T) {
	ring, shm := seen{anon: []owner{{what: "io_uring"}}}, seen{shm: []owner{{}}}
	for _, c := range []struct {
		unit  string
		seen  seen
		watch supervisor.Watch
		want  string // "" if there is no such finding
	}{
		{"web", seen{}, supervisor.Watch{}, ""},
		{"", ring, supervisor.Watch{}, ""},
		{"web", ring, supervisor.Watch{Sandbox: []string{"PrivateTmp=no"}}, "PrivateTmp=no 'SystemCallFilter=~io_uring_setup:ENOSYS' >>"},
		{"mariadb", ring, supervisor.Watch{}, "Environment=MYSQLD_OPTS="},
		{"mariadb", ring, supervisor.Watch{Variables: []string{"MYSQLD_OPTS"}}, "to the unit's MYSQLD_OPTS"},
		{"postgresql@17-main", shm, supervisor.Watch{}, ""},
	} {
		c.watch.Service = supervisor.Systemd(c.unit)
		f := &findings{}
		judgeRemedies(f, remedies(workerapi.Inventory{OwnMountNS: true}, c.seen, c.watch), c.watch.Service)
		if got, ok := find(f.list, "unit", workerapi.NoGo); ok != (c.want != "") || !strings.Contains(got.Mend, c.want) {
			t.Errorf("%+v: %+v", c.watch, f.list)
		}
	}
}

func TestATargetWhoseUnitConfinesOtherwiseIsAFinding(t *testing.T) {
	source := []string{"PrivateTmp=yes", "NoNewPrivileges="}
	for _, c := range []struct {
		seated bool
		target []string
		want   string
		says   string
	}{
		{true, source, workerapi.Go, "same sandbox"},
		{true, source[1:], workerapi.NoGo, "PrivateTmp=yes only on alpha"},
		{true, append([]string{"ProtectHome=yes"}, source...), workerapi.NoGo, "ProtectHome=yes only on beta"},
		{true, source[:1], workerapi.Go, "lacks NoNewPrivileges="},
		{false, nil, workerapi.Go, "less confined"},
	} {
		inv := workerapi.Inventory{Host: "alpha", Unit: "web.service", Format: 6, Hardening: source}
		inv.Options.Seated = c.seated
		f := &findings{host: "beta"}
		judgeHardening(f, inv, supervisor.Offer{Cgroup: "/system.slice/web.service", Hardening: strings.Join(c.target, "\n")})
		if got, ok := find(f.list, "hardening", c.want); !ok || len(f.list) != 1 || !strings.Contains(got.Detail, c.says) {
			t.Errorf("%+v: %+v", c, f.list)
		}
	}
}

func TestAHugeReservationIsRefusedOnlyWithAFilter(t *testing.T) {
	huge := int64(os.Getpagesize()) << 31
	for r, refused := range map[reservation]bool{{bytes: huge, filters: 1}: true, {bytes: huge}: false, {bytes: huge / 8, filters: 1}: false} {
		f := &findings{}
		if judgeReservations(f, []reservation{r}, 16<<30); len(f.list) > 0 != refused {
			t.Errorf("%+v: %+v", r, f.list)
		}
	}
}
