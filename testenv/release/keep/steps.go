package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"drover/internal/errs"
	"drover/testenv/release/kept"
)

// steps keeps the digest of each state through which the release's own code goes when it replays the kept logs. It needs
// no hosts, only the archives.
func (k *keeper) steps(ctx context.Context) error {
	contents := map[string]string{}
	for _, archive := range []string{"coordinator", "snapshot", "rebuilt"} {
		if archive == "rebuilt" && k.first() {
			continue
		}
		dir := filepath.Join(k.scratch, "steps", archive)
		if err := kept.UnpackFile(filepath.Join(k.dir, archive+kept.Suffix), dir); err != nil {
			return err
		}
		steps, err := k.stepsOf(ctx, dir+recordDir)
		if err != nil {
			return err
		}
		text, err := json.Marshal(steps)
		contents[archive+".json"] = dir + ".json"
		if err := errors.Join(err, os.WriteFile(dir+".json", text, 0o600)); err != nil {
			return err
		}
	}
	return k.pack("steps", contents)
}

// stepsOf leaves out ever more of a log's end, until only the snapshot or the empty record is left.
func (k *keeper) stepsOf(ctx context.Context, dir string) (steps []kept.Step, err error) {
	for until := uint64(math.MaxUint64); ; {
		text, err := exec.CommandContext(ctx, k.contents, "record", "-until", fmt.Sprint(until), dir).Output()
		var state struct{ Index uint64 }
		if err == nil {
			err = json.Unmarshal(text, &state)
		}
		if err != nil {
			return nil, errs.New(errs.Failed, "replay %s up to entry %d: %w", dir, until, err)
		}
		if state.Index > until || state.Index == 0 {
			slices.Reverse(steps)
			return steps, nil
		}
		steps = append(steps, kept.StepOf(state.Index, text))
		until = state.Index - 1
	}
}
