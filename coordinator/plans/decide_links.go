package plans

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/migration"
)

const (
	// assumedSpeed is that of every link until a move has measured one, in bytes a second: 1 Gbit/s.
	assumedSpeed = 125e6
	// leastSample is how much must have gone over a link for its speed to be known, in bytes.
	leastSample = 64 << 20
	// maxSamples is how many of the last moves over a link count.
	maxSamples = 256
)

// links are the speeds of hosts' links, in bytes of trees' memory a second. Compression and the processors are in them.
type links struct {
	out, in map[string]float64
	usual   float64 // the median of out; 0 if nothing was measured
}

// sample is one migration's copying.
type sample struct {
	from, to time.Time
	bytes    int64
}

// measureLinks divides what migrations have sent over each link by the time in which any of them was sending.
func measureLinks(migrations []api.Migration, now time.Time) links {
	out, in := map[string][]sample{}, map[string][]sample{}
	for i := range migrations {
		m := &migrations[i]
		s := sample{from: entered(m, migration.Copying), bytes: m.Copied.Bytes}
		if s.to = s.from.Add(m.Copied.Took); m.Phase == migration.Copying {
			s.to, s.bytes = now, api.Sent(m.Progress.PagesSent, m.Progress.WireBytes)
		}
		if s.bytes > 0 && m.Options.Bandwidth <= 0 && m.Progress.Limit == 0 && !s.from.IsZero() {
			out[m.Source], in[m.Target] = append(out[m.Source], s), append(in[m.Target], s)
		}
	}
	l := links{out: speeds(out), in: speeds(in)}
	if all := slices.Sorted(maps.Values(l.out)); len(all) > 0 {
		l.usual = all[len(all)/2]
	}
	return l
}

func speeds(byHost map[string][]sample) map[string]float64 {
	found := map[string]float64{}
	for host, samples := range byHost {
		slices.SortFunc(samples, func(a, b sample) int { return a.from.Compare(b.from) })
		var bytes int64
		var busy time.Duration
		var until time.Time
		for _, s := range samples[max(0, len(samples)-maxSamples):] {
			bytes += s.bytes
			if s.from.After(until) {
				until = s.from
			}
			if s.to.After(until) {
				busy, until = busy+s.to.Sub(until), s.to
			}
		}
		if bytes >= leastSample && busy > 0 {
			found[host] = float64(bytes) / busy.Seconds()
		}
	}
	return found
}

// into returns how fast a host receives. The measured rate is only a lower bound, because its sources were also sending
// to other hosts.
func (l links) into(host string) float64 {
	return max(l.in[host], cmp.Or(l.out[host], l.usual, assumedSpeed))
}

// from returns how fast a host sends.
func (l links) from(h *api.Host) float64 {
	speed := cmp.Or(l.out[h.Name], l.into(h.Name))
	if h.Bandwidth > 0 {
		return min(speed, float64(h.Bandwidth))
	}
	return speed
}

func entered(m *api.Migration, phase migration.Phase) time.Time {
	for i := range m.Transitions {
		if t := &m.Transitions[i]; t.Phase == phase {
			return t.Time
		}
	}
	return time.Time{}
}
