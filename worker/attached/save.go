package attached

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"drover/worker/files/startfiles"
	"drover/worker/jobs"
	"drover/worker/records"
)

// Saver gives the checkpoint or the restore points of one tree its bundle.
type Saver struct {
	c    *Controller
	r    records.Record
	last Bundle
	text json.RawMessage // of last
}

// SaverOf returns the Saver of r's tree.
func (c *Controller) SaverOf(r records.Record) *Saver { return &Saver{c: c, r: r} }

// Save returns the present bundle, or nil if it is empty. It reuses the last one while nothing seems to have changed.
func (sv *Saver) Save(ctx context.Context) (_ json.RawMessage, err error) {
	c, b := sv.c, sv.last
	spec := sv.r.Spec.WithSettingsOf(c.here.Store.Get(sv.r.Spec.Name).Spec)
	isRecent := time.Since(b.Read).Abs() < surveyEvery
	if isRecent && spec.Equal(sv.r.Spec) && !c.accountsHaveChanged(b) && !c.files().MayHaveChanged(b.Files, b.Read, jobs.Places(b.Jobs)) {
		return sv.text, nil
	}
	if sv.r.Spec = spec; len(sv.r.Pids()) == 0 { // a search needs its processes
		return sv.text, nil
	}
	isWhole := true
	_ = c.change(spec.Name, func(s *state) error { // a full disk prevents no restore point
		var v survey
		if v, err = c.refreshLocked(ctx, s, sv.r); err != nil {
			return err
		}
		if b = c.bundle(s, v); s.Arrival != nil {
			b.Jobs = slices.Clone(s.Arrival.Jobs)
		}
		isOwn := s.Arrival == nil
		failed := c.reconcileLocked(ctx, s) // a job gets its gate before a point has it
		if isOwn && s.Protected && slices.ContainsFunc(b.Jobs, jobs.Job.LacksGate) {
			// After a recovery it would run there, and also here from this host's next boot on.
			b.Jobs, isWhole = slices.DeleteFunc(b.Jobs, jobs.Job.LacksGate), false
		}
		return failed
	})
	if err == nil {
		err = c.addAccounts(ctx, &b, sv.r)
	}
	if err != nil {
		return nil, err
	}
	for i := range b.Jobs {
		b.Jobs[i].Paused = time.Time{}
	}
	if sv.last, sv.text = b, nil; !b.isEmpty() {
		sv.text, err = json.Marshal(b)
	}
	if !isWhole {
		sv.last = Bundle{} // the gate may be there for the next point
	}
	return sv.text, err
}

// StartFiles returns the start files of a saved bundle, or none if that cannot be read.
func StartFiles(saved []byte) (files startfiles.Set) {
	if b, err := parseBundle(saved); err == nil {
		files = b.Files
	}
	return files
}
