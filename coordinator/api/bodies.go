package api

import (
	"io"
	"time"

	"drover/internal/model/migration"
)

// Request bodies of the calls that have arguments besides the path.
type (
	stopCall struct {
		Signal int           `json:"signal"`
		Grace  time.Duration `json:"grace_ns"`
	}
	graceCall struct {
		Grace time.Duration `json:"grace_ns"`
	}
	imageCall struct {
		Host  string               `json:"host,omitempty"`
		Dir   string               `json:"dir"`
		Final migration.FinalState `json:"final_state"`
	}
	targetCall struct {
		Target string `json:"target"`
	}
	reasonCall struct {
		Reason string `json:"reason"`
	}
	steerCall struct {
		To PlanState `json:"to"`
	}
	cordonCall struct {
		On bool `json:"on"`
	}
	limitCall struct {
		BytesPerSecond int64 `json:"bytes_per_second"`
	}
	scheduleCall struct {
		Cron  string       `json:"cron"`
		Drill DrillRequest `json:"drill"`
	}
	keyCall struct {
		Key string `json:"key"`
	}
	stepCall struct {
		Step  string `json:"step"`
		Force bool   `json:"force,omitempty"`
	}
	tokenCall struct {
		Role string        `json:"role"`
		TTL  time.Duration `json:"ttl_ns"`
	}
)

// pieces is an io.Writer that sends each write as one value of a stream. Unlike a raw body, such a stream can
// still report an error after its first bytes.
type pieces func([]byte) error

func (p pieces) Write(b []byte) (int, error) {
	if err := p(b); err != nil {
		return 0, err
	}
	return len(b), nil
}

// writeTo is the client's end of pieces: it writes each value of a stream to w.
func writeTo(w io.Writer) func([]byte) error {
	return func(piece []byte) error {
		_, err := w.Write(piece)
		return err
	}
}
