package points

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"net"
	"slices"

	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/repository"
)

// Packed points move together, as the objects of their repository, which needs no key. After the offer and its answer,
// the source names each object and gets an answer. Unless the target has the object, its content follows in frames with
// a trailer. An object without a name ends the list, and gets the last answer.

type object struct {
	Name string `json:"name,omitempty"`
	Size int64  `json:"size,omitempty"`
}

// movePacked sends the packed ones of all points, and returns their directories.
func (h *history) movePacked(ctx context.Context, all []workerapi.Point, cfg MoveConfig) (map[string]bool, error) {
	packed := slices.DeleteFunc(slices.Clone(all), func(p workerapi.Point) bool { _, is := packedIn(p.Dir); return !is })
	i := slices.IndexFunc(packed, func(p workerapi.Point) bool { return !p.Time.IsZero() })
	if i < 0 || !cfg.Only.IsZero() { // a single point goes whole
		return map[string]bool{}, nil
	}
	done, err := h.write(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	conn, err := cfg.dial(ctx, packed[i].Workload)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	to, moved := &sending{host: cfg.To.Host, conn: conn}, map[string]bool{}
	var a answer
	err = say(conn, offer{Workload: packed[i].Workload, Epoch: cfg.Epoch, Source: cfg.Host, Moved: &state{Format: packedFormat, Point: packed[i]}, Packed: true})
	if err == nil {
		err = hear(conn, &a)
	}
	if err = errors.Join(err, a.err()); err != nil {
		return nil, err
	}
	if err := h.repo.Export(ctx, to.sendObject); err != nil {
		return nil, err
	}
	for _, p := range packed {
		moved[p.Dir] = true
	}
	return moved, to.sendObject(repository.Object{}, nil)
}

func (s *sending) sendObject(o repository.Object, read func() ([]byte, error)) error {
	if err := say(s.conn, object{o.Name, o.Size}); err != nil {
		return s.broken(err)
	}
	if err := s.heard(); err != nil || o.Name == "" {
		return errs.Except(err, errHave)
	}
	data, err := read()
	if err != nil {
		return err
	}
	s.frames = &frames{rw: s.conn, sum: sha256.New()}
	if _, err := s.frames.Write(data); err != nil {
		return s.broken(err)
	}
	return s.finish(o.Written)
}

// receivePacked adds another host's packed points to those here.
func (s *Store) receivePacked(ctx context.Context, o offer, conn net.Conn) (err error) {
	k := s.of(o.Workload)
	done, err := k.history.write(ctx)
	if err != nil {
		return err
	}
	defer done()
	err = say(conn, answer{abilities: takesPacked})
	for err == nil {
		var next object
		if err = hear(conn, &next); err != nil || next.Name == "" {
			break
		}
		came := false
		err = k.history.repo.Import(ctx, repository.Object{Name: next.Name, Size: next.Size}, func() ([]byte, error) {
			came = true
			return receiveObject(conn, next.Size, s.dir)
		})
		if err == nil {
			err = say(conn, answer{Have: !came})
		}
	}
	if err := errors.Join(err, k.history.listPacked(s.ctx)); err != nil {
		return err
	}
	s.verifier.doubt(k, "")
	return say(conn, answer{})
}

func receiveObject(conn net.Conn, size int64, disk string) ([]byte, error) {
	if err := checkDiskSpace(2*size, disk); err != nil {
		return nil, err
	}
	if err := say(conn, answer{}); err != nil {
		return nil, err
	}
	in := &frames{rw: conn, sum: sha256.New()}
	data, err := io.ReadAll(io.LimitReader(in, size+1))
	if err == nil && int64(len(data)) != size {
		err = errs.New(errs.Invalid, "an object of %d bytes has come with another size", size)
	}
	if err == nil {
		_, err = in.end()
	}
	return data, err
}
