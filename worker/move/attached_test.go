package move_test

import (
	"context"
	"io"
	"testing"

	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/testenv/testwait"
	workerapi "drover/worker/api"
	"drover/worker/attached"
)

// runningJob is a workload's only job, which runs until the channel is closed. The workload has no start files.
type runningJob chan struct{}

func (runningJob) Jobs(string) []string { return []string{"import.timer"} }

func (j runningJob) PauseJobs(ctx context.Context, _ string, _ migration.ID, waits func(string)) error {
	waits("import.timer runs")
	select {
	case <-j:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (runningJob) Send(context.Context, string, migration.ID, io.ReadWriter) (*attached.SentBundle, error) {
	return nil, nil //nolint:nilnil // nothing was sent
}

func (runningJob) Receive(context.Context, string, migration.ID, io.ReadWriter) error { return nil }

func TestASourceSaysWhileItWaitsForAJob(t *testing.T) {
	p, job := newPair(t), make(runningJob)
	p.attached = job
	p.restart("alpha")
	p.restart("beta")
	p.open()
	testwait.Until(t, "it waits for the job", func() bool { return p.state(p.source).Progress.Waits.Code == reason.WaitsForJob })
	close(job)
	if why := p.await(p.source, workerapi.StepReady).Progress.Waits; why.Code != "" {
		t.Errorf("it is ready, and says %+v", why)
	}
	p.abort()
}
