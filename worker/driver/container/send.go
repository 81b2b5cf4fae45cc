package container

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http/httputil"

	"drover/internal/errs"
	"drover/worker/driver"
	"drover/worker/driver/container/manager"
	"drover/worker/records"
	"drover/worker/resources"
)

// Send implements driver.Source.
func (source) Send(ctx context.Context, h *resources.Host, r records.Record, stage driver.Stage, conn io.ReadWriter) (sent bool, err error) {
	if stage == driver.Image {
		return sendImages(ctx, r, conn)
	}
	return true, sendRecords(ctx, h, r, conn)
}

// sendImages sends the container's image and those that it carries for its project, unless the target has them.
func sendImages(ctx context.Context, r records.Record, conn io.ReadWriter) (sent bool, err error) {
	m, answers := managerOf(r.Spec), newAnswers(conn)
	if sent, err = sendImage(ctx, m.Images, r.Place.Container.Image, conn, answers); err != nil || m.Projects == nil {
		return sent, err
	}
	rest, err := m.Projects.Rest(ctx, r.Place.Container.ID)
	for _, id := range rest.ImageIDs() {
		if _, err := io.WriteString(conn, id); err != nil {
			return sent, err
		}
		also, err := sendImage(ctx, m.Images, id, conn, answers)
		if sent = sent || also; err != nil {
			return sent, err
		}
	}
	return sent, err
}

func sendImage(ctx context.Context, m manager.Images, id string, conn io.Writer, answers *answers) (sent bool, err error) {
	if lacks, err := answers.next(); err != nil || !lacks {
		return false, err
	}
	buffer := bufio.NewWriterSize(conn, 256<<10)
	chunks := httputil.NewChunkedWriter(buffer)
	if err := m.SaveImage(ctx, id, chunks); err != nil {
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
	if err := cmp.Or(err, hasVolumesOf(r.Spec, exported.Rest)); err != nil {
		return err
	}
	answers := newAnswers(conn)
	if err = json.NewEncoder(conn).Encode(exported); err == nil {
		_, err = answers.next()
	}
	if projects := managerOf(r.Spec).Projects; err == nil && projects != nil {
		err = projects.HandOver(ctx, *r.Place.Container, exported.Rest)
	}
	return err
}

// containerAnswer is the target's reply to sendImage and sendRecords.
type containerAnswer struct {
	Lacks bool   `json:"lacks,omitempty"` // the target lacks the image
	Error string `json:"error,omitempty"`
	Next  string `json:"next,omitempty"`
	// KnowsProjects is always set. Without it, a source of protocol.Previous leaves the rest of a compose project behind.
	KnowsProjects bool `json:"knows_projects,omitempty"`
}

// answerSource sends a containerAnswer and returns err.
func answerSource(conn io.Writer, lacks bool, err error) error {
	a := containerAnswer{Lacks: lacks, KnowsProjects: true}
	if err != nil {
		a.Error, a.Next = err.Error(), errs.NextOf(err)
	}
	return errors.Join(err, json.NewEncoder(conn).Encode(a))
}

type answers struct{ in *json.Decoder }

func newAnswers(conn io.Reader) *answers {
	return &answers{in: json.NewDecoder(io.LimitReader(conn, 64<<10))}
}

func (all *answers) next() (lacks bool, err error) {
	var a containerAnswer
	if err := all.in.Decode(&a); err != nil {
		return false, errs.New(errs.Unavailable, "the target has not answered: %w", err)
	}
	if a.Error != "" {
		return false, errs.New(errs.Failed, "%s", a.Error).WithNext("%s", a.Next)
	}
	return a.Lacks, nil
}
