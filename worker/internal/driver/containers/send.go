package containers

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http/httputil"

	"drover/internal/errs"
	"drover/worker/internal/driver"
	"drover/worker/internal/state/records"
	"drover/worker/internal/state/resources"
)

// Send implements driver.Source.
func (source) Send(ctx context.Context, h *resources.Host, r records.Record, stage driver.Stage, conn io.ReadWriter) (sent bool, err error) {
	if stage == driver.Image {
		return sendImage(ctx, r, conn)
	}
	return true, sendRecords(ctx, h, r, conn)
}

// sendImage sends the container's image, unless the target has it.
func sendImage(ctx context.Context, r records.Record, conn io.ReadWriter) (sent bool, err error) {
	answers := newAnswers(conn)
	if lacks, err := answers.next(); err != nil || !lacks {
		return false, err
	}
	buffer := bufio.NewWriterSize(conn, 256<<10)
	chunks := httputil.NewChunkedWriter(buffer)
	if err := managerOf(r.Spec).Images.SaveImage(ctx, r.Place.Container.Image, chunks); err != nil {
		return false, err
	}
	if err = errors.Join(chunks.Close(), buffer.Flush()); err == nil {
		_, err = answers.next()
	}
	return err == nil, err
}

// sendRecords returns once the target's manager has made the container from them, and waits for its tree.
func sendRecords(ctx context.Context, h *resources.Host, r records.Record, conn io.ReadWriter) error {
	dir := shimDir(h, r.Spec.Name) // kept as long as the tree: a leftover runtime must not find the real CRIU
	if err := makeShim(h, r); err != nil {
		return err
	}
	exported, err := managerOf(r.Spec).Mover.Export(ctx, *r.Place.Container, dir)
	if err == nil {
		exported.Unit, err = r.Service.UnitFiles(ctx)
	}
	if err != nil {
		return err
	}
	if err = json.NewEncoder(conn).Encode(exported); err == nil {
		_, err = newAnswers(conn).next()
	}
	return err
}

// containerAnswer is the target's reply to sendImage and sendRecords.
type containerAnswer struct {
	Lacks bool   `json:"lacks,omitempty"` // the target lacks the image
	Error string `json:"error,omitempty"`
	Next  string `json:"next,omitempty"`
}

// answerSource sends a containerAnswer and returns err.
func answerSource(conn io.Writer, lacks bool, err error) error {
	a := containerAnswer{Lacks: lacks}
	if err != nil {
		a.Error, a.Next = err.Error(), errs.NextOf(err)
	}
	return errors.Join(err, json.NewEncoder(conn).Encode(a))
}

type answers struct{ in *json.Decoder }

func newAnswers(conn io.Reader) answers {
	return answers{json.NewDecoder(io.LimitReader(conn, 64<<10))}
}

func (all answers) next() (lacks bool, err error) {
	var a containerAnswer
	if err := all.in.Decode(&a); err != nil {
		return false, errs.New(errs.Unavailable, "the target has not answered: %w", err)
	}
	if a.Error != "" {
		return false, errs.New(errs.Failed, "%s", a.Error).WithNext("%s", a.Next)
	}
	return a.Lacks, nil
}
