package sim

import (
	"drover/internal/model/migration"
	"drover/worker/move/journal"
	"drover/worker/move/rules"
)

// journalFile is the file in which a host's worker records the steps of its migrations.
type journalFile struct {
	h       *host
	records []journal.Record
	late    *journal.Record // being written in the background
	torn    []byte          // an unfinished line at the end
	full    bool            // the disk is full: the journal takes nothing until the worker starts again
}

// write appends a record; it is on the disk when this returns nil.
func (jf *journalFile) write(r journal.Record) error {
	jf.flush()
	if jf.full {
		return errFull
	}
	r.Seq, r.Time = uint64(len(jf.records))+1, jf.h.clock()
	jf.records = append(jf.records, r)
	return nil
}

// flush ends a write that was under way: the journal is one file, with one writer.
func (jf *journalFile) flush() {
	if r := jf.late; r != nil {
		jf.late = nil
		if !jf.full {
			r.Seq, r.Time = uint64(len(jf.records))+1, jf.h.clock()
			jf.records = append(jf.records, *r)
		}
	}
}

// tear leaves the beginning of a record at the journal's end, as a crash within a write does.
func (jf *journalFile) tear(r journal.Record) {
	h := jf.h
	r.Seq, r.Time = uint64(len(jf.records))+1, h.clock()
	line, err := journal.Encode(r)
	if err != nil {
		return
	}
	n := h.w.draw(len(line)) // at 0 nothing was written
	jf.torn = line[:n]
	if n > 0 && h.w.draw(2) == 1 {
		jf.torn = append(append([]byte(nil), line[:n]...), '\n') // blocks reach a disk in any order
	}
	h.w.say(h.name, "%d bytes of %q are in the journal", n, r.Step)
}

// load reads the journal as a worker does that starts.
func (jf *journalFile) load() ([]journal.Record, error) {
	if len(jf.torn) == 0 {
		return jf.records, nil
	}
	var raw []byte
	for _, r := range jf.records {
		line, err := journal.Encode(r)
		if err != nil {
			return nil, err
		}
		raw = append(raw, line...)
	}
	got, err := journal.Parse(append(raw, jf.torn...))
	jf.torn, jf.records = nil, got.Records
	return got.Records, err
}

// writeOp writes an op's record, with what worker/move puts into it.
func (jf *journalFile) writeOp(s *session, op rules.Op) error {
	var data any
	switch op {
	case rules.WriteOpen:
		data = s.req
	case rules.WriteVerdict, rules.WriteRuled:
		data = s.ruling
	case rules.WriteEnded:
		data = rules.Ruling{Verdict: migration.Abort, Epoch: s.req.Epoch}
	case rules.WriteHeld:
		data = rules.Held{Pid: 1}
	}
	r, err := op.Record(s.Migration, data)
	if err != nil {
		return err
	}
	return jf.write(r)
}
