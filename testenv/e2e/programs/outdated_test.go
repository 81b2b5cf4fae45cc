package programs

import (
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/model/workload"
)

// savesRedis is a timer of root that backs up the data of Debian's redis.
const savesRedis = `mkdir -p /var/backups; cd /etc/systemd/system
printf '[Service]\nType=oneshot\nExecStart=/usr/bin/tar -cf /var/backups/redis.tar /var/lib/redis\n' >save.service
printf '[Timer]\nOnCalendar=*:*:0/3\nAccuracySec=1s\n[Install]\nWantedBy=timers.target\n' >save.timer
systemctl daemon-reload; systemctl -q enable --now save.timer redis-server`

func TestAnOutdatedCopyCannotBeUsedByMistake(t *testing.T) {
	s := unitCluster(t)
	on(t, s.Alpha, "head -c 1M /dev/urandom >/var/lib/redis/archive; chown redis: /var/lib/redis/archive; "+savesRedis)
	soon(t, s.Alpha, "redis-cli set v before-move | grep -x OK && redis-cli save")
	s.Do(t, "adopt", "redis", "--unit", "redis-server", "--host", "alpha")
	const oneCopy = `test "$(echo /var/lib/redis*)" = /var/lib/redis.drover-moved && grep -q before-move /var/lib/redis.drover-moved/dump.rdb`

	t.Log("the backup follows without a decision, and one on the source fails")
	s.Move(t, "redis", "beta")
	on(t, s.Beta, "redis-cli set v after-move; redis-cli save")
	soon(t, s.Beta, "grep -q after-move /var/backups/redis.tar")
	soon(t, s.Alpha, oneCopy)
	on(t, s.Alpha, "! systemctl is-active save.timer && ! systemctl start save.service && rm /var/backups/redis.tar")
	s.AwaitHost(t, "alpha", "lists its old data", func(h api.Host) bool {
		return len(h.Facts.OldData) > 0 && h.Facts.OldData[0].Path == "/var/lib/redis.drover-moved"
	})

	t.Log("moves back and forth add no copy")
	s.Move(t, "redis", "alpha")
	on(t, s.Alpha, "redis-cli get v | grep -x after-move; journalctl -u drover-worker | grep 'files are here from before'")
	s.Move(t, "redis", "beta", "--mode", "cold")
	soon(t, s.Alpha, oneCopy)

	t.Log("so it is with the copy on a host that returns after a recovery")
	s.Do(t, "protect", "redis", "--every", "1h", "--to", "alpha")
	on(t, s.Beta, "redis-cli set v after-point; redis-cli save; sync")
	powerOff(t, s.Beta)
	s.AwaitSilent(t, "beta")
	s.Do(t, "recover", "redis", "--off", "beta", "--reason", "a test has switched it off")
	s.AwaitState(t, "redis", workload.Running)
	powerOn(t, s.Beta)
	const lostWrites = "test ! -e /var/lib/redis && grep -q after-point /var/lib/redis.drover-moved/dump.rdb"
	soon(t, s.Beta, lostWrites)
	if said := s.Do(t, "rm", "redis", "--host", "beta"); !strings.Contains(said, ".drover-moved") {
		t.Errorf("the removal does not say where the files are:\n%s", said)
	}
	on(t, s.Beta, lostWrites)

	t.Log("a release leaves the data in use, and only a person brings the old data back")
	s.Do(t, "unprotect", "redis")
	s.Do(t, "release", "redis")
	on(t, s.Alpha, "test -f /var/lib/redis/dump.rdb")
	s.Do(t, "rearm", "redis-server", "--host", "beta", "--old-data")
	on(t, s.Beta, "systemctl start redis-server")
	soon(t, s.Beta, "redis-cli get v | grep -x after-point")
}
