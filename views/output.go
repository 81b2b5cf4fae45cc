package views

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

const (
	// maxOutput bounds Output, because one line can be of any length.
	maxOutput = 64 << 10
	// outputWithin is short, so that a view can show other things while the workload's host is silent.
	outputWithin = 4 * time.Second
)

var colours = regexp.MustCompile(`\x1b\[[0-9;:]*m`)

// Output returns the last lines that a workload has printed, without colours. It may have other control characters.
func Output(ctx context.Context, c api.Coordinator, workload string, lines int) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, outputWithin)
	defer cancel()
	var last tail
	err := c.Logs(ctx, workload, workerapi.LogOptions{Tail: lines}, &last)
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		err = errs.New(errs.Unavailable, "the host of %s has not sent its log within %s", workload, outputWithin).
			WithNext("drover show %s says whether its host answers", workload)
	}
	return strings.ToValidUTF8(strings.ReplaceAll(colours.ReplaceAllString(string(last), ""), "\r\n", "\n"), "\uFFFD"), err
}

// tail keeps the last maxOutput bytes that are written to it.
type tail []byte

func (t *tail) Write(p []byte) (int, error) {
	*t = append(*t, p...)
	*t = (*t)[max(0, len(*t)-maxOutput):]
	return len(p), nil
}
