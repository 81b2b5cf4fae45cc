package placement

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"drover/engine"
	"drover/internal/model/reason"
)

// fit classifies whether a host can take a workload; the best result comes first. It is a number, not a text, because
// thousands of hosts may be checked.
type fit int

const (
	fits fit = iota
	fitsLean
	// Causes that clear within moments.
	promised
	isUnheard
	// Causes that may last.
	memoryShort
	storesShort
	refused
	engineDiffers
	engineUnknown
	isTooOld
	isSilent
	isCordoned
	notNamed
	isSource
)

func (h *Host) fit(q *Question) fit {
	switch criu := &h.Facts.Engine; {
	case h.Name == q.Source:
		return isSource
	case len(q.Only) > 0 && !slices.Contains(q.Only, h.Name):
		return notNamed
	case len(q.Exclude) > 0 && q.Exclude[h.Name] != "":
		return refused
	case h.Cordoned:
		return isCordoned
	case h.State != "up":
		return isSilent
	case reason.Find(h.Reasons, reason.OlderRelease).Code != "":
		return isTooOld
	case h.Facts.MemoryTotal == 0: // by this leader
		return isUnheard
	case q.Version != "" && criu.Engine == "" && criu.Version == "": // its worker has just started
		return engineUnknown
	case q.Version != "" && (criu.Version == "" || engine.Older(criu.Version, q.Version)):
		return engineDiffers
	}
	need, least := h.needs(q)
	switch s, free := h.Facts.Stores, h.Facts.MemoryFree-h.Reserved; {
	case s != nil && s.Memory+s.Spill < q.Store:
		return storesShort
	case free >= need:
		return fits
	case free >= least:
		return fitsLean
	case free+h.Returning >= least:
		return promised
	}
	return memoryShort
}

// needs returns how much free memory the host should have for the workload, and the least that will do.
func (h *Host) needs(q *Question) (need, least int64) {
	need = q.Memory
	stores := h.Facts.Stores
	if stores != nil {
		need -= min(q.Store, stores.Spill)
	}
	if q.Lean > 0 && h.Facts.Lean && (stores == nil || stores.Memory >= q.Store) {
		return need, min(need, q.Lean)
	}
	return need, need
}

// Rejection says why a host was not taken. Its text does not name the host.
type Rejection struct {
	Host string
	reason.Reason
	// Passing is set if the cause may be temporary, such as a silent host or memory reserved for active moves.
	Passing bool
}

func (r Rejection) String() string { return r.Host + ": " + r.Text }

// Fit reports whether the host can take the workload, and if not, why. It ignores a cordon, which only keeps the
// coordinator from choosing a host; a user may still name it.
func (h *Host) Fit(q Question) (r Rejection, ok bool) {
	named, open := *h, *h.Host
	open.Cordoned, named.Host = false, &open
	f := named.fit(&q)
	return Rejection{h.Name, h.why(f, &q), h.transient(f, &q)}, f <= fitsLean
}

func (h *Host) transient(f fit, q *Question) bool {
	switch f {
	case storesShort: // others give their part back
		return q.Store <= h.Facts.Stores.Limit
	case memoryShort:
		_, least := h.needs(q)
		return h.Facts.MemoryFree+h.Returning >= least
	}
	return f == promised || f == isUnheard || f == engineUnknown || f == isSilent
}

// why puts into words why the host cannot take the workload. There is no code if it can.
func (h *Host) why(f fit, q *Question) reason.Reason {
	switch f {
	case isSource:
		return reason.New(reason.AlreadyThere, "it is there already")
	case refused:
		return reason.New(reason.DoctorRefuses, "%s", q.Exclude[h.Name]).
			WithCommand("drover doctor %s --to %s says all that is against it", q.Workload, h.Name)
	case notNamed:
		return reason.New(reason.NoHostFits, "it is not among the targets that were named")
	case isCordoned:
		return h.said(reason.HostCordoned, "it is cordoned")
	case isTooOld:
		return h.said(reason.OlderRelease, "it must be upgraded")
	case isSilent:
		return h.said(reason.HostSilent, "it is silent")
	case isUnheard:
		return reason.New(reason.WaitsForHost, "it has not said yet what it has")
	case engineUnknown:
		return reason.New(reason.WaitsForHost, "it has not said yet which CRIU it has")
	case engineDiffers:
		return reason.New(reason.EngineDiffers, "it has CRIU %s, the source has %s", cmp.Or(h.Facts.Engine.Version, "none"), q.Version).
			WithCommand("install CRIU %s or later on %s", q.Version, h.Name)
	case storesShort:
		s := h.Facts.Stores
		return reason.New(reason.MemoryShort, "%s free for stores, %s needed", mib(s.Memory+s.Spill), mib(q.Store))
	case memoryShort, promised:
		_, least := h.needs(q)
		if h.Facts.MemoryFree < least {
			return reason.New(reason.MemoryShort, "%s free, %s needed", mib(h.Facts.MemoryFree), mib(least))
		}
		return reason.New(reason.MemoryShort, "%s free, but %s of it is promised to moves under way; %s needed",
			mib(h.Facts.MemoryFree), mib(h.Reserved), mib(least))
	}
	return reason.Reason{}
}

// said returns what the coordinator says of a host, in the words of a rejection.
func (h *Host) said(code, text string) reason.Reason {
	why := reason.Find(h.Reasons, code)
	why.Code, why.Text = code, text
	return why
}

// maxExplained is how many hosts WhyNot names.
const maxExplained = 6

// WhyNot explains in one line why hosts cannot take the workload, and reports whether any cause is temporary. With many
// hosts it names one per kind of reason.
func (f *Fleet) WhyNot(q Question) (text string, transient bool) {
	var parts []string
	var count [isSource + 1]int
	var roomiest [isSource + 1]*Host
	for i := range f.hosts {
		h := &f.hosts[i]
		fit := h.fit(&q)
		if fit <= fitsLean {
			continue
		}
		transient = transient || h.transient(fit, &q)
		if len(f.hosts) <= maxExplained {
			parts = append(parts, h.Name+": "+h.why(fit, &q).Text)
		} else if count[fit]++; roomiest[fit] == nil || fit == memoryShort && h.Facts.MemoryFree > roomiest[fit].Facts.MemoryFree {
			roomiest[fit] = h
		}
	}
	for kind, h := range roomiest[:isSource] {
		if n := count[kind]; n == 1 {
			parts = append(parts, h.Name+": "+h.why(fit(kind), &q).Text)
		} else if n > 1 {
			parts = append(parts, fmt.Sprintf("%s (and %d more like it): %s", h.Name, n-1, h.why(fit(kind), &q).Text))
		}
	}
	return cmp.Or(strings.Join(parts, "; "), "there are no hosts"), transient
}

func mib(bytes int64) string { return fmt.Sprintf("%d MiB", max(bytes, 0)>>20) }
