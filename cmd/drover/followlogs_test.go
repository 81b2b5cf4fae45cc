package main

import (
	"context"
	"io"
	"strings"
	"testing"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// teller is a coordinator that tells of a workload's output as far as a text goes, and is then lost unless that was all.
type teller struct {
	api.Coordinator
	says  string
	all   bool
	asked []workerapi.LogOptions
}

func (c *teller) Logs(_ context.Context, _ string, o workerapi.LogOptions, w io.Writer) error {
	c.asked = append(c.asked, o)
	for at := o.From["stdout"]; at < int64(len(c.says)); at++ {
		if err := workerapi.WritePiece(w, workerapi.Piece{Stream: "stdout", At: at, Data: []byte{c.says[at]}}); err != nil {
			return err
		}
	}
	if !c.all {
		return errs.New(errs.Unavailable, "connection lost")
	}
	return workerapi.WritePiece(w, workerapi.Piece{Data: []byte("it was recovered")})
}

func (c *teller) Cluster(context.Context) (api.ClusterStatus, error) {
	return api.ClusterStatus{Leader: "c2"}, nil
}

func followWeb(t *testing.T, c *cluster) (out, said string, err error) {
	t.Helper()
	var text, notes strings.Builder
	a := &app{Printer: &render.TextPrinter{Out: io.Discard, Err: &notes}}
	err = a.followLogs(t.Context(), c, "web", workerapi.LogOptions{Follow: true, Tail: 5}, &text)
	return text.String(), notes.String(), err
}

func TestFollowedOutputGoesOnFromAnotherCoordinator(t *testing.T) {
	first, second := &teller{says: "one\ntw"}, &teller{says: "one\ntwo\nthree\n", all: true}
	out, said, err := followWeb(t, clusterOf(first, second))
	if out != second.says || err != nil || len(first.asked) != 1 || len(second.asked) != 1 {
		t.Errorf("got %q, %v", out, err)
	}
	if !strings.Contains(said, "lost the coordinator") || !strings.Contains(said, "it was recovered") {
		t.Errorf("it is said that %q", said)
	}
}

func TestWhatCannotBeFollowedIsNotAskedForAgain(t *testing.T) {
	silent := &teller{}
	if _, _, err := followWeb(t, clusterOf(silent, nil)); errs.KindOf(err) != errs.Unavailable || len(silent.asked) != 1 {
		t.Errorf("after %d calls it ended with %v", len(silent.asked), err)
	}
}
