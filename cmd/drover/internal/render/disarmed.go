package render

import (
	"fmt"
	"io"
	"time"

	workerapi "drover/worker/api"
)

// Disarmed is a unit that a workload has taken away from a host, and the data that it has left there.
type Disarmed struct {
	workerapi.Disarmed
	Host string `json:"host"`
}

// WriteText implements View.
func (v Disarmed) WriteText(w io.Writer) {
	Fact(w, "unit", v.Unit)
	Fact(w, "host", v.Host)
	Fact(w, "taken by", v.Workload)
	Fact(w, "taken at", dateAndAge(v.Since))
	for _, d := range v.Data {
		if d.Changed.IsZero() {
			Fact(w, "data", d.Path+", empty or missing")
		} else {
			Fact(w, "data", d.Path+", last changed "+dateAndAge(d.Changed))
		}
	}
	if v.Rearmed {
		fmt.Fprintf(w, "drover does not keep %s from starting %s\n", v.Host, v.Unit)
	} else if len(v.Data) == 0 {
		Fact(w, "data", "no directory is known")
	}
}

func dateAndAge(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return fmt.Sprintf("%s (%s ago)", t.Local().Format(time.DateTime), Roughly(time.Since(t)))
}
