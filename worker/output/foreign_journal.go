package output

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"time"

	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/host/pace"
)

// Journal returns the reader of what this host's journal has from and about a unit.
func Journal(unit string) ForeignLog {
	return func(ctx context.Context, opts workerapi.LogOptions, got func(ForeignLine) error) error {
		if opts.Stream != "" {
			return errs.New(errs.Invalid, "the journal of %s does not tell stdout from stderr", unit).WithNext("leave out --stream")
		}
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		var said bytes.Buffer
		cmd := exec.CommandContext(ctx, "journalctl", journalArgs(unit, opts)...)
		cmd.Stderr = &said
		out, err := cmd.StdoutPipe()
		if err == nil {
			err = pace.Normally(cmd.Start)
		}
		if err != nil {
			return errs.New(errs.Failed, "read the journal of %s: %w", unit, err)
		}
		if err = readEntries(out, got); err != nil {
			cancel()
		}
		if ended := cmd.Wait(); err == nil && ended != nil {
			return errs.New(errs.Failed, "read the journal of %s: %w: %.500s", unit, ended, bytes.TrimSpace(said.Bytes()))
		}
		return err
	}
}

func journalArgs(unit string, opts workerapi.LogOptions) []string {
	args := []string{"--unit=" + unit, "--quiet", "--all", "--output=json", "--output-fields=MESSAGE,SYSLOG_IDENTIFIER"}
	if opts.Follow {
		args = append(args, "--follow")
	}
	if opts.Tail > 0 { // together with --since, some versions would print the first lines
		return append(args, fmt.Sprint("--lines=", opts.Tail))
	}
	return append(args, "--no-tail", fmt.Sprint("--since=@", max(1, opts.Since.Unix())))
}

// readEntries reads journalctl's JSON. A line gets its time and its program, because programs leave these to the journal.
func readEntries(r io.Reader, got func(ForeignLine) error) error {
	for in := json.NewDecoder(r); ; {
		var e struct {
			Micros  int64        `json:"__REALTIME_TIMESTAMP,string"`
			Program journalField `json:"SYSLOG_IDENTIFIER"`
			Message journalField `json:"MESSAGE"`
		}
		if err := in.Decode(&e); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return errs.New(errs.Failed, "read journalctl's output: %w", err)
		}
		at := time.UnixMicro(e.Micros)
		if err := got(ForeignLine{at, fmt.Appendf(nil, "%s %s: %s\n", at.Format(time.Stamp), e.Program, bytes.TrimSuffix(e.Message, []byte("\n")))}); err != nil {
			return err
		}
	}
}

// journalField is a string, or an array of bytes if the text is not printable. A repeated field stays JSON.
type journalField []byte

func (f *journalField) UnmarshalJSON(b []byte) error {
	var text string
	if json.Unmarshal(b, &text) == nil {
		*f = []byte(text)
	} else if json.Unmarshal(b, (*[]byte)(f)) != nil {
		*f = bytes.Clone(b)
	}
	return nil
}
