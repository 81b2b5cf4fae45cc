package render

import (
	"cmp"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"
	"unicode"

	"drover/coordinator/api"
	workerapi "drover/worker/api"
)

// offsiteHost stands for the host of an off-site point.
const offsiteHost = "off-site"

// offsiteFacts writes where a workload's points are copied to, and how far that is.
func offsiteFacts(w io.Writer, l api.Workload) {
	if l.Protection == nil || l.Protection.Offsite == nil {
		return
	}
	o := l.Protection.Offsite
	text := fmt.Sprintf("a point every %s to %s", o.Every, Plain(o.Target))
	if len(o.Keep) > 0 {
		text += ", kept for " + o.Keep.String()
	}
	if st := l.Offsite; st != nil && !st.Newest.IsZero() {
		text += fmt.Sprintf("; the newest is of %s (%s)", Clock(st.Newest), Since(st.Newest))
	}
	if l.Offsite != nil && l.Offsite.KeepsVersions {
		text += "; the bucket keeps what is deleted, and so only grows: give it a rule that expires noncurrent versions"
	}
	Fact(w, "off-site", text)
}

// offsiteProgress describes the first off-site copy of a workload.
func offsiteProgress(w api.Workload) string {
	return w.Name + " has a restore point, which is being copied off-site" + copiedText(w.Offsite.Sending)
}

func copiedText(c workerapi.Copied) string {
	if c.Total == 0 {
		return ""
	}
	return fmt.Sprintf(": %s of %s", BytesOf(c.Done), BytesOf(c.Total))
}

// OffsiteLine sums up the off-site copies for drover health.
func OffsiteLine(h api.OffsiteHealth) string {
	if h.Newest.IsZero() {
		return fmt.Sprintf("off-site: %s; %s has no point there", Plural(h.Workloads, "service"), h.Oldest)
	}
	return fmt.Sprintf("off-site: %s; the oldest copy is that of %s, %s old", Plural(h.Workloads, "service"), h.Oldest, time.Since(h.Newest).Round(time.Second))
}

// FetchText describes a fetch in progress.
func FetchText(f api.Fetching) string {
	return fmt.Sprintf("%s fetches the point of %s from %s%s", f.Point.Host, DayAndZone(f.Point.Time), f.Point.Offsite, copiedText(f.Copied))
}

// PointText says which point files come from.
func PointText(p api.Point) string {
	return fmt.Sprintf("the restore point of %s from %s, on %s", p.Workload, p.Time.Local().Format("2006-01-02T15:04:05"), cmp.Or(p.Offsite, p.Host))
}

// PointFile is a line of drover points ls.
type PointFile workerapi.PointFile

// WriteText implements View.
func (f PointFile) WriteText(w io.Writer) {
	changed, name := "-", fileName(f.Path)
	if !f.Modified.IsZero() {
		changed = f.Modified.Local().Format("2006-01-02T15:04:05")
	}
	if f.Link != "" {
		name += " -> " + fileName(f.Link)
	}
	fmt.Fprintf(w, "%s %5d %5d %12d %-19s %s\n", Plain(f.Mode), f.UID, f.GID, f.Size, changed, name)
}

// fileName quotes a name that would not stay one line of plain text.
func fileName(name string) string {
	if strings.ContainsFunc(name, unicode.IsControl) || Plain(name) != name {
		return strconv.Quote(name)
	}
	return name
}
