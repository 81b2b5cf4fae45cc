package vm_test

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/testenv/built"
	"drover/testenv/internal/fixture"
	"drover/testenv/vm"
)

// TestMovesBetweenKernels has no test hosts: each machine is a host. alpha has Linux 6.1 and the coordinator, and beta 6.12.
// A tree begins on each, and moves there and back with its address. In between, alpha's worker is killed and started.
func TestMovesBetweenKernels(t *testing.T) {
	kernels, names := [2]vm.Kernel{vm.Debian12, vm.Debian13}, [2]string{"alpha", "beta"}
	pair, err := vm.BootPair(t.Context(), os.Stderr, 2048, kernels, [2]string{"10.77.0.1/24", "10.77.0.2/24"})
	fixture.Check(t, err)
	t.Cleanup(func() { fixture.Check(t, pair.Close()) })
	ctx := untilDeadline(t)
	sh := func(m *vm.Machine, script string) string {
		t.Helper()
		out, err := m.Run(ctx, "bash", "-ec", awaitFunction+script)
		if err != nil {
			for _, m := range pair.Machines {
				logs, _ := m.Run(ctx, "sh", "-c", "uname -r; tail -n 40 /var/log/drover-*")
				t.Log(logs)
			}
			t.Fatalf("%s\n%v\n%s", script, err, out)
		}
		return out
	}
	desk := pair.Machines[0]
	for _, m := range pair.Machines {
		installPrograms(t, m, []string{built.Drover, "./testenv/victims/ring", "./testenv/victims/dirtier"})
	}
	sh(desk, `drover cluster init demo --operator admin --name alpha --advertise 10.77.0.1:7201
		setsid drover coordinator &>/var/log/drover-coordinator &`)
	for i, m := range pair.Machines {
		var token api.Token
		fixture.Check(t, json.Unmarshal([]byte(sh(desk, "await drover token new --role worker --json")), &token))
		sh(m, fmt.Sprintf(`drover join --token - --role worker --name %s --advertise 10.77.0.%d:7202 <<<%s
			`+startWorker, names[i], i+1, token.Token))
	}

	for first, name := range names {
		sh(desk, fmt.Sprintf(`await drover run tree --host %s --address %s/24 -- sh -c '%s >/dev/null & %s'
			await redis-cli -e -t 1 -h %[2]s ping; redis-cli -e -h %[2]s %[5]s`, name, redisAddress, redisServer, memoryCheckers, populate))
		const digest = "redis-cli -e -h " + redisAddress + " debug digest"
		want := sh(desk, digest)
		for _, from := range []int{first, 1 - first} {
			said := slices.Collect(strings.Lines(sh(desk, "drover migrate tree --json --probation 500ms --to "+names[1-from])))
			var m api.Migration
			fixture.Check(t, json.Unmarshal([]byte(said[len(said)-1]), &m))
			t.Logf("from %s to %s the tree paused for %s", kernels[from], kernels[1-from], m.Blackout)
			if m.Phase != migration.Done || m.Progress.Tracker != trackers[kernels[from]] {
				t.Fatalf("the move has ended as %s, with the tracker %q: %s", m.Phase, m.Progress.Tracker, m.Reason)
			}
			if got := sh(desk, "await "+digest); got != want {
				t.Fatalf("redis has the digest %s, not %s", got, want)
			}
			before := sh(desk, "drover logs tree")
			for tries := 0; !haveChecked(t, strings.TrimPrefix(sh(desk, "sleep 1; drover logs tree"), before)); tries++ {
				if tries == 60 {
					t.Fatal("the tree's programs say nothing")
				}
			}
			haveChecked(t, before)
		}
		sh(desk, "drover rm tree --force")
		if first == 0 { // its exit detaches the programs of softdirty, and the next move from there needs them again
			sh(desk, "old=$(cat /run/worker.pid); kill -KILL $old; await test ! -e /proc/$old\n"+startWorker)
		}
	}
}

const startWorker = "setsid drover worker &>>/var/log/drover-worker & echo $! >/run/worker.pid"

// awaitFunction defines a shell function that repeats a command until it succeeds, for a minute of the machine's clock.
const awaitFunction = `await() {
	local end=$((SECONDS + 60)) out
	until out=$("$@"); do test $SECONDS -lt $end; sleep 0.5; done
	echo "$out"
}
`
