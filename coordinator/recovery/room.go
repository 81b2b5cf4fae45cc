package recovery

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"drover/coordinator/fleet"
	"drover/internal/errs"
	"drover/internal/model/workload"
)

// reportLag is how much older than its arrival a host's report of its free memory may be.
const reportLag = time.Second

// room counts the memory that recoveries take on each host, until the host's own reports include it.
type room struct {
	fleet *fleet.Fleet

	choosing sync.Mutex // is held from the ranking of hosts until the reservation

	mu       sync.Mutex
	reserved map[string]reservation // by workload
}

type reservation struct {
	host  string
	bytes int64
	ended time.Time // of the recovery; zero while that is under way
}

func newRoom(f *fleet.Fleet) *room { return &room{fleet: f, reserved: map[string]reservation{}} }

// clone returns a copy for a forecast. Its reservations hold up no recovery.
func (r *room) clone() *room {
	r.mu.Lock()
	defer r.mu.Unlock()
	return &room{fleet: r.fleet, reserved: maps.Clone(r.reserved)}
}

// taken returns the memory that is reserved on a host. It drops the reservations that the host's reports include by now.
func (r *room) taken(host string) (bytes int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for name, one := range r.reserved {
		if one.host != host {
			continue
		}
		st, _ := r.fleet.Status(host, name)
		switch {
		case one.ended.IsZero(): // the recovery is under way, so it counts
		case st.Filling: // the tree runs, and is still reading its memory
			r.reserved[name] = reservation{host, one.bytes, time.Now()}
		case r.fleet.Report(host).At.Sub(one.ended) > reportLag:
			delete(r.reserved, name)
			continue
		}
		bytes += one.bytes
	}
	return bytes
}

// free returns the memory of a host that is neither used nor reserved. It may be negative.
func (r *room) free(host string) int64 { return r.fleet.Report(host).Facts.MemoryFree - r.taken(host) }

// hostOf returns the host on which a workload is being recovered, or "".
func (r *room) hostOf(name string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if one := r.reserved[name]; one.ended.IsZero() {
		return one.host
	}
	return ""
}

// noRoomError says that no host has the memory for a recovery.
type noRoomError struct {
	text string
	// busy is set if other recoveries are under way on one of the hosts. They may take less than they have reserved.
	busy bool
}

func (e noRoomError) Error() string { return "there is no room for it on " + e.text }

// reserve reserves memory on the host with the highest rank that has enough. needs is in bytes, by workload. The caller
// runs release when the recovery has ended.
func (r *room) reserve(needs map[string]int64, hosts []string, rank func(host string) int64) (host string, release func(), _ error) {
	r.choosing.Lock()
	defer r.choosing.Unlock()
	r.mu.Lock()
	maps.DeleteFunc(r.reserved, func(name string, _ reservation) bool { return needs[name] > 0 }) // of an earlier attempt
	r.mu.Unlock()
	var full noRoomError
	var short []string
	for _, candidate := range hosts {
		free, need := r.free(candidate), r.needOn(candidate, needs)
		if free >= need {
			if host == "" || rank(candidate) > rank(host) {
				host = candidate
			}
			continue
		}
		text := fmt.Sprintf("%s: %d MiB free, %d MiB needed", candidate, max(free, 0)>>20, need>>20)
		if r.taken(candidate) > 0 {
			text, full.busy = text+", besides other recoveries", true
		}
		short = append(short, text)
	}
	if host == "" {
		full.text = strings.Join(short, "; or on ")
		return "", nil, errs.New(errs.Refused, "%w", full).
			WithNext("free some memory there; or name a host that has room: drover recover %s --to HOST", slices.Min(slices.Collect(maps.Keys(needs))))
	}
	r.note(needs, host, time.Time{})
	return host, func() { r.note(needs, host, time.Now()) }, nil
}

// needOn returns how much more memory than now the workloads take on a host. A failover ends their fenced trees there.
func (r *room) needOn(host string, needs map[string]int64) (bytes int64) {
	for name, need := range needs {
		if left, _ := r.fleet.Status(host, name); left.State == workload.Fenced {
			need -= left.RSS
		}
		bytes += need
	}
	return bytes
}

func (r *room) note(needs map[string]int64, host string, ended time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for name, bytes := range needs {
		r.reserved[name] = reservation{host, bytes, ended}
	}
}
