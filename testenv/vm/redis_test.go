package vm_test

import (
	"strings"
	"testing"

	"drover/testenv/host"
	"drover/testenv/internal/fixture"
)

// redisAddress is the address of a redis that has its own.
const redisAddress = "10.77.0.50"

// redisServer is a command for sh.
const redisServer = `redis-server --save "" --protected-mode no --enable-debug-command yes`

// populate gives a redis 8 MB, enough for some huge pages.
const populate = "debug populate 8000 key 1000"

// redis is a client of a redis.
type redis struct {
	from    *host.Host
	address string
}

// startRedis returns a client of the workload redis on alpha, which has its keys.
func (s *site) startRedis(t *testing.T) redis {
	t.Helper()
	s.Do(t, "run", "redis", "--host", "alpha", "--address", redisAddress+"/24", "--", "sh", "-c", "exec "+redisServer)
	r := redis{s.Coordinators[0].Host, redisAddress}
	r.await(t, populate, "OK")
	return r
}

func (r redis) ask(t *testing.T, command string) string {
	t.Helper()
	return fixture.Sh(t, r.from, "redis-cli -e -h "+r.address+" "+command)
}

// await repeats a command until it is answered, and fails the test on another answer than want.
func (r redis) await(t *testing.T, command, want string) {
	t.Helper()
	fixture.AwaitSh(t, r.from, "redis answers", "redis-cli -e -t 1 -h "+r.address+" ping")
	if got := r.ask(t, command); got != want {
		t.Fatalf("redis answers %q with %q, want %q", command, got, want)
	}
}

// digest returns a hash of all keys and values.
func (r redis) digest(t *testing.T) string {
	t.Helper()
	digest := r.ask(t, "debug digest")
	if strings.Trim(digest, "0") == "" {
		t.Fatal("redis is empty")
	}
	return digest
}

// change writes to keys all over its memory, and returns the new digest.
func (r redis) change(t *testing.T) string {
	t.Helper()
	r.ask(t, `eval "local n = redis.call('incr', 'changes'); for i = n, 7999, 40 do redis.call('setrange', 'key:'..i, 500, n) end" 0`)
	return r.digest(t)
}

func (r redis) has(t *testing.T, digest string) {
	t.Helper()
	r.await(t, "debug digest", digest)
}
