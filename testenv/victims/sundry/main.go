// Command sundry sets up kinds of kernel state, as a seed draws them, prints "ready" and then does nothing.
//
//	sundry -seed 7 -dir /srv/sundry
//
// The seed 0 has every kind. Other even seeds leave its threads plain.
package main

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/testenv/victims/vital"
)

// kind sets up one kind of state. It draws the values, and gives up the program if a call fails.
type kind struct {
	name string
	make func(*rand.Rand)
}

// againstPlainThreads names the kinds that make drover leave all threads to CRIU.
var againstPlainThreads = []string{"POSIX timer", "no new privileges", "personality"}

// The state is the main thread's. After initialization the main goroutine may be on any.
func init() { runtime.LockOSThread() }

func main() {
	seed := flag.Uint64("seed", 0, "draws the kinds of state and their values")
	dir := flag.String("dir", ".", "directory for its files")
	only := flag.String("only", "", "the name of one kind, instead of drawn ones")
	forks := flag.Int("forks", 0, "how many forks inherit the state")
	flag.Parse()
	must(os.Chdir(*dir))
	draw := rand.New(rand.NewPCG(*seed, 0))
	all := slices.Concat(files, timers, sockets, memory, process)
	draw.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	if *only != "" {
		all = slices.DeleteFunc(append(all, awkward...), func(k kind) bool { return k.name != *only })
	}
	if *seed != 0 && *seed%2 == 0 {
		all = slices.DeleteFunc(all, func(k kind) bool { return slices.Contains(againstPlainThreads, k.name) })
	}
	for _, k := range all {
		if *seed == 0 || draw.IntN(2) == 0 {
			fmt.Println(k.name)
			k.make(draw)
		}
	}
	if *forks > 0 {
		signal.Ignore(unix.SIGCHLD) // or stopping the tree would make a thread enter Go's handler
		must(got(vital.Fork(*forks, locked()...)).Ask())
	}
	fmt.Println("ready")
	for {
		_ = unix.Pause() // it is only ever interrupted
	}
}

// locked returns the descriptors that have locks. A fork that kept them would not be plain.
func locked() (all []int) {
	for _, entry := range got(os.ReadDir("/proc/self/fdinfo")) {
		if info, _ := os.ReadFile("/proc/self/fdinfo/" + entry.Name()); strings.Contains(string(info), "\nlock:") {
			all = append(all, got(strconv.Atoi(entry.Name())))
		}
	}
	return all
}

func must(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "sundry:", err)
		os.Exit(1)
	}
}

func got[T any](v T, err error) T {
	must(err)
	return v
}

func call(number uintptr, args ...uintptr) uintptr {
	args = append(args, make([]uintptr, 6)...)
	r, _, errno := unix.Syscall6(number, args[0], args[1], args[2], args[3], args[4], args[5])
	if errno != 0 {
		must(errno)
	}
	return r
}

func oneOf[T any](draw *rand.Rand, of ...T) T { return of[draw.IntN(len(of))] }
